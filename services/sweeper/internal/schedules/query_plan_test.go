package schedules

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// A session keeps the plans that it made while the table was nearly empty.
func TestFiringReadsOnlyTheDueSchedules(t *testing.T) {
	t.Parallel()
	const (
		add = `INSERT INTO queen.log_schedules (tenant_id, queue, schedule_key, every_ms, payload, next_at)
			SELECT '00000000-0000-0000-0000-000000000001', 'q', 'k' || g, 1000, '1', now() + (g - 1) * INTERVAL '1 hour'
			FROM generate_series($1::int, $2::int) AS g`
		fire = `SELECT queen.log_schedules_next_v1(), queen.log_schedules_fire_v1(ARRAY[r_tenant], ARRAY[r_queue], ARRAY[r_key], ARRAY[r_due_at],
			ARRAY[''], ARRAY[gen_random_uuid()], ARRAY['t']) FROM queen.log_schedules_lock_due_v1(1000)`
		read = `SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relid = 'queen.log_schedules'::regclass`
	)
	f := newFixture(t)
	for _, statistics := range []string{"SELECT", "ANALYZE queen.log_schedules"} {
		require.NoError(t, f.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
			exec := func(sql string, args ...any) {
				_, err := conn.Exec(ctx, sql, args...)
				require.NoError(t, err)
			}
			exec("BEGIN")
			defer exec("ROLLBACK")
			exec("TRUNCATE queen.log_schedules")
			exec(add, 1, 1)
			exec(statistics)
			exec(fire)
			exec(add, 2, 1000)
			var before, after int
			require.NoError(t, conn.QueryRow(ctx, read).Scan(&before))
			exec(fire)
			require.NoError(t, conn.QueryRow(ctx, read).Scan(&after))
			require.Positive(t, after-before, statistics)
			require.Less(t, after-before, 20, statistics)
			return nil
		}))
	}
}
