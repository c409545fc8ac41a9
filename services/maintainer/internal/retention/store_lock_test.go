package retention_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// The statement that takes the lock must also set the timeouts. The process could be stopped
// between two statements, and a session without timeouts would never lose the lock.
func TestTryLockSetsTimeoutsInSameStatement(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	var last string
	b.One([]any{&last}, `SELECT a.query FROM pg_stat_activity AS a JOIN pg_locks AS l ON l.pid = a.pid
		WHERE l.locktype = 'advisory' AND l.objid = 737001 AND l.granted AND a.datname = current_database()`)
	require.Contains(t, last, "pg_try_advisory_lock")
	require.Contains(t, last, "idle_session_timeout")
}

func TestOthersAtWorkAreSeen(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	busy, err := b.m.OthersAtWork(t.Context())
	require.NoError(t, err)
	require.False(t, busy, "idle sessions and itself do not count")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() {
		done <- b.DB.Do(ctx, "work", func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, `SELECT pg_sleep(60)`)
			return err
		})
	}()
	require.Eventually(t, func() bool {
		busy, err := b.m.OthersAtWork(t.Context())
		return err == nil && busy
	}, 30*time.Second, 5*time.Millisecond)
	cancel()
	require.Error(t, <-done)
}
