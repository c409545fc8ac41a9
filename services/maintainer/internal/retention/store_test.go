package retention_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

func TestOneSessionLeads(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	other := b.session()
	got, err := other.TryLock(t.Context())
	require.NoError(t, err)
	require.False(t, got, "held by the first")
	require.Error(t, other.Unlock(t.Context()), "it holds nothing")

	require.NoError(t, b.m.Unlock(t.Context()))
	got, err = other.TryLock(t.Context())
	require.NoError(t, err)
	require.True(t, got)
}

func TestTheLockDiesWithItsSession(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	b.m.Close(t.Context())
	other := b.session()
	require.Eventually(t, func() bool {
		got, err := other.TryLock(t.Context())
		return err == nil && got
	}, 10*time.Second, 10*time.Millisecond)
	_, err := b.m.Plan(t.Context())
	require.Error(t, err, "a closed session leads nothing")
	require.True(t, b.m.Closed())
	require.False(t, other.Closed())
}

// A hung leader must lose its lock, and a step must not wait long for a partition.
func TestALeadersSessionHasLimits(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	for name, want := range map[string]string{
		"idle_session_timeout": "10s", "lock_timeout": "1s", "statement_timeout": "5s", "synchronous_commit": "on",
	} {
		require.Equal(t, want, b.setting(name), name)
	}
	require.NoError(t, b.m.Unlock(t.Context()))
	require.Equal(t, "0", b.setting("idle_session_timeout"), "it may wait for its next turn")
}

func TestALeaderCommitsAsynchronouslyWithinItsTransactionsOnly(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	require.NoError(t, b.onLeader(`
		CREATE FUNCTION public.note() RETURNS trigger LANGUAGE plpgsql AS
			$$ BEGIN PERFORM set_config('test.commit', current_setting('synchronous_commit'), FALSE); RETURN NULL; END $$;
		CREATE CONSTRAINT TRIGGER note AFTER INSERT ON queen.system_state INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.note()`))
	for name, write := range map[string]func() error{
		"a step":       func() error { _, err := b.m.ClockDue(t.Context(), "test", time.Hour); return err },
		"the position": func() error { return b.m.SetPosition(t.Context(), "test", uuid.New()) },
	} {
		require.NoError(t, b.onLeader(`SET test.commit = ''`))
		require.NoError(t, write())
		for setting, want := range map[string]string{"test.commit": "off", "synchronous_commit": "on"} {
			require.Equal(t, want, b.setting(setting), "%s after %s", setting, name)
		}
	}
}

func TestStatementTimeoutKeepsLeadership(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	// SET LOCAL is used because a statement that reset the timeout could itself time out.
	err := b.onLeader(`SET LOCAL statement_timeout = '20ms'; SELECT pg_sleep(60)`)
	require.True(t, retention.TimedOut(err), "%v", err)
	require.False(t, sqlcall.Locked(err))
	_, err = b.m.Plan(t.Context())
	require.NoError(t, err)
	got, err := b.session().TryLock(t.Context())
	require.NoError(t, err)
	require.False(t, got)
}

// The timer is shared, so exactly one of several callers finds it due.
func TestSharedClockIsDueForOneCaller(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	sessions := []*retention.Session{b.m, b.session(), b.session(), b.session()}
	ask := func(every time.Duration) int {
		var group errgroup.Group
		var due atomic.Int64
		for _, m := range sessions {
			group.Go(func() error {
				ok, err := m.ClockDue(t.Context(), "cleanup", every)
				if ok {
					due.Add(1)
				}
				return err
			})
		}
		require.NoError(t, group.Wait())
		return int(due.Load())
	}
	require.Equal(t, 1, ask(time.Hour), "never asked before")
	require.Zero(t, ask(time.Hour))
	b.Exec(`UPDATE queen.system_state SET updated_at = now() - interval '59 minutes' WHERE key = 'maintenance_clock:cleanup'`)
	require.Zero(t, ask(time.Hour))
	b.Exec(`UPDATE queen.system_state SET updated_at = now() - interval '60 minutes' WHERE key = 'maintenance_clock:cleanup'`)
	require.Equal(t, 1, ask(time.Hour))
	b.Exec(`UPDATE queen.system_state SET updated_at = now() + interval '1 day' WHERE key = 'maintenance_clock:cleanup'`)
	require.Equal(t, 1, ask(time.Hour), "the server's clock stepped back")
	due, err := b.m.ClockDue(t.Context(), "walk", time.Hour)
	require.NoError(t, err)
	require.True(t, due, "each name has its own")
}

func TestPositionsOutliveTheirSession(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	at, err := b.m.Position(t.Context(), "walk")
	require.NoError(t, err)
	require.Equal(t, uuid.Nil, at, "never kept")
	for _, id := range []uuid.UUID{uuid.New(), uuid.New()} {
		require.NoError(t, b.m.SetPosition(t.Context(), "walk", id))
		at, err = b.session().Position(t.Context(), "walk")
		require.NoError(t, err)
		require.Equal(t, id, at)
	}
	at, err = b.m.Position(t.Context(), "other")
	require.NoError(t, err)
	require.Equal(t, uuid.Nil, at)
}
