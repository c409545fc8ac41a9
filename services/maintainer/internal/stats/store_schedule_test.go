package stats_test

import (
	"context"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/stats"
)

func TestOnlyOneReplicaRefreshes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(sqltest.Fresh("q", "p", 1))
	b.Inside(`SELECT pg_advisory_xact_lock(737002)`, func() {
		turn, sum, err := b.calls.RefreshStats(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, stats.Turn{State: stats.Busy}, turn)
		require.Zero(t, sum)
		require.Zero(t, b.Count(`SELECT count(*) FROM queen.stats`))
		err = b.Try(refreshNow)
		require.NoError(t, err, "an operator is not made to wait")
		require.Len(t, b.keys("queue"), 1)
	})
	b.refresh()
	var locks int64
	b.One([]any{&locks}, `SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`)
	require.Zero(t, locks, "the lock ends with the refresh")
}

func TestARefreshIsDueOnceForAllReplicas(t *testing.T) {
	t.Parallel()
	b := setup(t)
	state := func(every time.Duration) stats.State {
		t.Helper()
		turn, _, err := b.calls.RefreshStats(t.Context(), every)
		require.NoError(t, err)
		if turn.State == stats.Early {
			require.Positive(t, turn.Wait)
			require.LessOrEqual(t, turn.Wait, every)
		}
		return turn.State
	}
	clock := func(sinceStart, duration string) {
		b.Exec(`UPDATE queen.system_state SET updated_at = now() - $1::text::interval,
			value = jsonb_build_object('elapsedMs', 1000 * extract(epoch FROM $2::text::interval)::int) WHERE key = 'stats_refresh'`, sinceStart, duration)
	}
	err := b.Try(refreshNow)
	require.NoError(t, err)
	require.Equal(t, stats.Done, state(time.Hour), "a refresh on request does not move the clock")
	require.Equal(t, stats.Early, state(time.Hour), "of whichever replica")
	require.Equal(t, stats.Done, state(0), "0 does not ask")
	require.Equal(t, stats.Early, state(time.Hour), "but counts")

	clock("59 minutes", "0 s")
	require.Equal(t, stats.Early, state(time.Hour))
	clock("1 hour", "0 s")
	require.Equal(t, stats.Done, state(time.Hour))
	clock("1 hour", "10 minutes")
	turn, _, err := b.calls.RefreshStats(t.Context(), time.Hour)
	require.NoError(t, err)
	require.Equal(t, stats.Early, turn.State, "it rests twenty times as long as it took")
	require.InDelta(t, 2.5*60, turn.Wait.Minutes(), 1, "after its end")
	require.InDelta(t, 60, turn.Since.Minutes(), 1)
	clock("-1 minute", "0 s")
	require.Equal(t, stats.Done, state(time.Hour), "a clock that was set back stops nothing")
	clock("211 minutes", "10 minutes")
	require.Equal(t, stats.Done, state(time.Hour))
}

func TestARefreshThatFailsIsDueAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(sqltest.Fresh("q", "p", 1))
	b.Exec(`ALTER TABLE queen.stats ADD CONSTRAINT refuse CHECK (stat_type <> 'system')`)
	_, _, err := b.calls.RefreshStats(t.Context(), time.Hour)
	require.ErrorContains(t, err, "refresh stats")
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.stats`), "all or nothing")
	b.Exec(`ALTER TABLE queen.stats DROP CONSTRAINT refuse`)
	turn, _, err := b.calls.RefreshStats(t.Context(), time.Hour)
	require.NoError(t, err)
	require.Equal(t, stats.Done, turn.State)
}

func TestARefreshBoundsItsStatements(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.InTx(func(ctx context.Context, tx pgx.Tx) {
		var locked bool
		require.NoError(t, tx.QueryRow(ctx, `SELECT queen.log_stats_lock_v1()`).Scan(&locked))
		require.True(t, locked)
		for _, name := range []string{"statement_timeout", "idle_in_transaction_session_timeout"} {
			var got string
			require.NoError(t, tx.QueryRow(ctx, `SHOW `+name).Scan(&got))
			require.Equal(t, "5s", got, name)
		}
	})
	var after string
	b.One([]any{&after}, `SHOW statement_timeout`)
	require.Equal(t, "35s", after, "for the transaction only")
}

// An uncommitted deletion locks the queue and then its statistics row. The refresh skips both
// without waiting.
func TestARefreshDoesNotWaitForADeletion(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(sqltest.Fresh("stays", "p", 1))
	b.Queued(sqltest.Fresh("known", "p", 1))
	b.refresh()
	b.Queued(sqltest.Fresh("new", "p", 1))
	for _, queue := range []string{"new", "known"} {
		b.Inside(`SELECT queen.delete_queue_v1($1)`, func() {
			turn, sum, err := b.calls.RefreshStats(t.Context(), 0)
			require.NoError(t, err)
			require.Equal(t, stats.Done, turn.State)
			require.EqualValues(t, map[string]int{"new": 2, "known": 1}[queue], sum.Queues)
		}, queue)
		b.refresh()
		b.requireStatsAreExact()
	}
	require.Equal(t, []string{b.queueID("stays")}, b.keys("queue"))
}

// A queue that is deleted between the read and the write is skipped.
func TestAQueueDeletedInTheMiddleIsNoError(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(sqltest.Fresh("q", "p", 1))
	gone, here := uuid.New(), uuid.MustParse(b.queueID("q"))
	ones := []int64{1, 1}
	const write = `SELECT queen.log_stats_write_v1($1, $2, $2, $2, $2, $2, ARRAY[NULL, NULL]::timestamptz[])`
	require.EqualValues(t, 1, b.Count(write, []uuid.UUID{gone, here}, ones))
	require.Equal(t, []string{here.String()}, b.keys("queue"))
	require.EqualValues(t, 1, b.Count(`SELECT queen.log_stats_bytes_write_v1($1, $2, $2)`, []uuid.UUID{gone, here}, ones))
}

// A deletion waits for a refresh that is writing, and both succeed.
func TestADeletionWaitsForTheRefresh(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(sqltest.Fresh("q", "p", 1))
	deleted := make(chan error, 1)
	b.WhileRunning(refreshNow, func() {
		go func() { deleted <- b.Try(`SELECT queen.delete_queue_v1($1)`, "q") }()
	})
	require.NoError(t, <-deleted)
	require.Empty(t, b.keys("queue"))
}

// A refresh waits for another's rollups before it writes its own. They may see different labels, so
// each could otherwise wait for a row that the other deletes.
func TestConcurrentRefreshesSerialiseRollups(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Configure("q", `{"namespace": "n", "task": "t"}`)
	b.refresh()
	refreshed := make(chan error, 1)
	b.InTx(func(ctx context.Context, tx pgx.Tx) {
		_, err := tx.Exec(ctx, `SELECT 1 FROM queen.stats WHERE stat_type = 'system' FOR NO KEY UPDATE`)
		require.NoError(t, err)
		go func() { refreshed <- b.Try(refreshNow) }()
		require.NoError(t, sqltest.WaitUntilBlocked(ctx, tx, 1))
		tag, err := tx.Exec(ctx, `SELECT 1 FROM queen.stats WHERE stat_type IN ('namespace', 'task') FOR UPDATE SKIP LOCKED`)
		require.NoError(t, err)
		require.EqualValues(t, 2, tag.RowsAffected())
	})
	require.NoError(t, <-refreshed)
}

// If a refresh waited for another's first rows, it could deadlock with a third that has since
// locked those rows and is waiting for one that the first refresh holds.
func TestARefreshDoesNotWaitForTheFirstRowsOfAnother(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const write = `SELECT queen.log_stats_write_v1(array_agg(id), array_agg($1::bigint), array_agg($1), array_agg($1),
		array_agg($1), array_agg($1), array_agg(now())) FROM queen.queues WHERE name = ANY ($2)`
	b.Configure("known", `{}`)
	b.refresh()
	b.Configure("new", `{}`)
	b.Inside(write, func() {
		b.InTx(func(ctx context.Context, tx pgx.Tx) {
			_, err := tx.Exec(ctx, `SET LOCAL lock_timeout = '200ms'`)
			require.NoError(t, err)
			_, err = tx.Exec(ctx, write, 8, []string{"known", "new"})
			require.NoError(t, err)
		})
	}, 7, []string{"new"})
	require.EqualValues(t, 7, b.counts("queue", b.queueID("new")).Total)
	require.EqualValues(t, 8, b.counts("queue", b.queueID("known")).Total)

	b.Configure("newer", `{}`)
	b.Inside(write, func() {
		require.EqualValues(t, 1, b.Count(write, 9, []string{"newer"}), "a refresh that creates no row does not block others")
	}, 9, []string{"known"})
}

// Two replicas and an operator refresh concurrently with pushes, pops, seeks and deletions. Nothing
// fails, and the statistics are exact afterwards.
func TestRefreshesUnderConcurrentTraffic(t *testing.T) {
	t.Parallel()
	b := setup(t)
	rounds := longtest.Pick(10, 40)
	queues := []string{"a", "b", "c", "d"}
	pop := store.Pop{Tenant: store.DefaultTenant(), Group: "g", Budget: 1, AutoAck: true, SubMode: "all"}
	var work errgroup.Group
	for _, queue := range queues {
		work.Go(func() error {
			for range rounds {
				_, err := b.Store.PushBundle(t.Context(), []store.PushSegment{sqltest.Fresh(queue, "p", 2), sqltest.Fresh(queue, "r", 1)}, store.WaitForLocks)
				if err != nil && !sqltest.Aborted(err) {
					return err
				}
				if _, err := b.Store.PopSpecific(t.Context(), queue, "p", pop); err != nil {
					return err
				}
				if err := b.Try(`SELECT queen.log_seek_partition_v1('g', $1, 'r', TRUE, NULL, $2, NULL)`, queue, pop.Tenant); err != nil {
					return err
				}
			}
			return nil
		})
	}
	work.Go(func() error {
		for i := range rounds {
			if err := b.Try(`SELECT queen.delete_queue_v1($1)`, queues[i%2]); err != nil {
				return err
			}
		}
		return nil
	})
	for range 2 {
		work.Go(func() error {
			for range rounds {
				if _, _, err := b.calls.RefreshStatsPaged(t.Context(), 0, 3, 2); err != nil {
					return err
				}
			}
			return nil
		})
	}
	work.Go(func() error {
		for range rounds {
			if err := b.Try(refreshNow); err != nil {
				return err
			}
		}
		return nil
	})
	require.NoError(t, work.Wait())
	require.Equal(t, int64(2*rounds), b.Count(`SELECT sum(c.total_consumed) FROM queen.log_consumers AS c
		JOIN queen.log_partitions AS p ON p.id = c.partition_id JOIN queen.queues AS q ON q.id = p.queue_id
		WHERE q.name IN ('c', 'd')`), "every pop of the queues that stay took a message")
	b.refresh()
	b.requireStatsAreExact()
}
