package retention_test

import (
	"context"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

// quietQueues creates queues with a dedup window. Each has one partition with one sidecar row of the given age.
func (b *bench) quietQueues(tenant uuid.UUID, prefix string, n int, window, age time.Duration) {
	b.T.Helper()
	b.Exec(`WITH queues AS (
			INSERT INTO queen.queues (tenant_id, name, dedup_window_seconds) SELECT $1, $2::text || i, $4 FROM generate_series(1, $3::int) AS i RETURNING id
		), partitions AS (
			INSERT INTO queen.log_partitions (queue_id, name, last_offset, log_start, oldest_txn_at)
			SELECT id, 'p', 0, 1, now() - $5::interval FROM queues RETURNING id, oldest_txn_at
		)
		INSERT INTO queen.log_txns (partition_id, base_offset, end_offset, created_at, hashes)
		SELECT id, 0, 0, oldest_txn_at, uuid_send(id) FROM partitions`, tenant, prefix, n, int(window.Seconds()), age)
}

// sidecarQueues returns the names of the queues that have sidecar rows.
func (b *bench) sidecarQueues() (names []string) {
	b.T.Helper()
	require.NoError(b.T, b.DB.Do(b.T.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, `SELECT ARRAY(SELECT DISTINCT q.name FROM queen.log_txns AS x
			JOIN queen.log_partitions AS p ON p.id = x.partition_id JOIN queen.queues AS q ON q.id = p.queue_id ORDER BY 1)`).Scan(&names)
	}))
	return names
}

// purge runs the passes of a running maintainer until the sidecar purge has finished a run. It returns the
// number of pages that they read, and of their steps, each of which is one commit.
func (b *bench) purge() (pages, steps int) {
	b.T.Helper()
	b.trace.forget()
	pass := b.replica(retention.Config{}).Passes(b.T)
	for more := true; more; {
		report, err := pass()
		require.NoError(b.T, err)
		more = report.Phase(retention.PhaseTxns).Unfinished
	}
	pages, steps = len(b.trace.of("log_txns_page_v1")), len(b.trace.of("log_txns_shared_step_v1"))+len(b.trace.of("log_txns_purge_step_v1"))
	b.T.Logf("%d pages, %d steps", pages, steps)
	return pages, steps
}

func TestQueuesThatWaitForTheSidecarPurgeCostNoStatement(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.quietQueues(uuid.New(), "q", 60, 24*time.Hour, 29*time.Hour)
	pages, steps := b.purge()
	require.Zero(t, pages+steps)
	require.Len(t, b.sidecarQueues(), 60)
}

func TestSharedSidecarStepsRespectWindowsSuspensionsAndLocks(t *testing.T) {
	t.Parallel()
	b := setup(t)
	tenant, suspended := uuid.New(), uuid.New()
	b.quietQueues(tenant, "short", 3, time.Hour, 2*time.Hour)
	b.quietQueues(uuid.New(), "other tenant", 3, time.Hour, 2*time.Hour)
	b.quietQueues(tenant, "locked", 1, time.Hour, 2*time.Hour)
	b.quietQueues(suspended, "suspended", 1, time.Hour, 2*time.Hour)
	b.Exec(`INSERT INTO queen.suspended_tenants (tenant_id, state) VALUES ($1, 'suspended')`, suspended)
	b.quietQueues(tenant, "long", 2, 24*time.Hour, 31*time.Hour)
	b.push("recent", "p", 1)
	// The long window keeps these rows, which the cutoff of the short one would delete.
	b.Exec(`WITH grown AS (
			UPDATE queen.log_partitions SET last_offset = 1, log_start = 2 WHERE queue_id IN (SELECT id FROM queen.queues WHERE name LIKE 'long%') RETURNING id)
		INSERT INTO queen.log_txns (partition_id, base_offset, end_offset, created_at, hashes)
		SELECT id, 1, 1, now() - interval '2 hours', uuid_send(id) FROM grown`)

	holder, err := b.DB.Session(t.Context())
	require.NoError(t, err)
	defer func() { _ = holder.Close(t.Context()) }()
	_, err = holder.Exec(t.Context(), `SET idle_in_transaction_session_timeout = 0; BEGIN;
		SELECT FROM queen.log_partitions WHERE queue_id = (SELECT id FROM queen.queues WHERE name = 'locked1') FOR NO KEY UPDATE`)
	require.NoError(t, err)
	b.purge()
	require.Equal(t, []string{"locked1", "long1", "long2", "recent", "suspended1"}, b.sidecarQueues())
	require.EqualValues(t, 5, b.Count(`SELECT count(*) FROM queen.log_txns`))

	_, err = holder.Exec(t.Context(), `COMMIT`)
	require.NoError(t, err)
	b.purge()
	require.NotContains(t, b.sidecarQueues(), "locked1")
}
