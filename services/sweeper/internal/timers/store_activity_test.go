package timers

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// Sessions with the store's own application name never count. Other sessions count while they run a
// statement.
func TestOthersAtWorkIgnoresOwnApplicationName(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		session string
		want    bool
	}{
		"own name":     {`SELECT 1`, false},
		"another name": {`SET application_name = 'other'`, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			done := make(chan error, 1)
			go func() {
				done <- b.DB.Do(ctx, "work", func(ctx context.Context, conn *pgx.Conn) error {
					if _, err := conn.Exec(ctx, c.session); err != nil {
						return err
					}
					_, err := conn.Exec(ctx, `SELECT pg_sleep(60)`)
					return err
				})
			}()
			require.Eventually(t, func() bool {
				return b.Count(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'`) == 1
			}, 30*time.Second, 5*time.Millisecond)
			busy, err := b.calls.OthersAtWork(t.Context())
			require.NoError(t, err)
			require.Equal(t, c.want, busy)
			cancel()
			require.Error(t, <-done)
		})
	}
}

// A session that is idle in a transaction does not count as running.
func TestOthersAtWorkIgnoresIdleSessions(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.NoError(t, b.DB.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `SET LOCAL application_name = 'other'`); err != nil {
				return err
			}
			busy, err := b.calls.OthersAtWork(ctx)
			require.False(t, busy)
			return err
		})
	}))
}
