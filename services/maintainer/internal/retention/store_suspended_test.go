package retention_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestMaintenanceLeavesASuspendedTenantAlone(t *testing.T) {
	t.Parallel()
	b, tenant := setupLeader(t), store.DefaultTenant()
	b.Configure("q", `{"retentionEnabled":true,"retentionSeconds":60,"maxWaitTimeSeconds":60}`)
	b.Fill("q", "p", 1, 72*time.Hour)
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name, created_at, last_write_at, last_offset) SELECT id, 'idle', '2000-01-01', '2000-01-01', 5 FROM queen.queues`)
	const due = `SELECT (SELECT count(*) FROM queen.log_retention_plan_v2()) + num_nonnulls(queen.log_next_eviction_v1())`

	for _, step := range []string{
		`queen.log_retention_step_v1(id, now(), NULL, 10) ->> 'deleted'`,
		`queen.log_evict_max_wait_step_v1(id, now(), 10) ->> 'deleted'`,
		`queen.log_txns_purge_step_v1(id, now(), 10) ->> 'deleted'`,
		`(queen.log_retention_shared_step_v1(queue_id, ARRAY[id], now(), NULL, 10, NULL)).r_deleted`,
		`(queen.log_txns_shared_step_v1(ARRAY[id], now(), 10)).r_deleted`,
		`queen.log_partition_cleanup_step_v1('2001-01-01') ->> 'deleted'`,
		`queen.log_watermark_walk_step_v1('00000000-0000-0000-0000-000000000000', 10) ->> 'repaired'`,
	} {
		call := `SELECT (` + step + `)::INT FROM queen.log_partitions WHERE name = 'p'`
		b.Undone(func(ctx context.Context, tx pgx.Tx) {
			var changed int
			require.NoError(t, tx.QueryRow(ctx, call).Scan(&changed))
			require.Equal(t, 1, changed, step)
			b.Suspend(tenant)
			require.False(t, b.AwaitWriters(tenant, 0), step)
		})
		require.Zero(t, b.Count(call), step)
		require.Zero(t, b.Count(due))
		b.Exec(`SELECT queen.tenant_resume_v1($1, FALSE)`, tenant)
		require.EqualValues(t, 2, b.Count(due))
	}
}
