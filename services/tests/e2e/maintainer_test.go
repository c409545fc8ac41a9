package e2e_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// maintenance is the timeout for anything that needs a maintainer cycle.
	maintenance = time.Minute

	// maintainerMemory is the limit on the memory that a maintainer allocates, which is about half of it.
	maintainerMemory = 24 << 20

	leaderLock = 737001
)

// keepsOneSecond configures a queue to delete messages after one second, consumed or not.
const keepsOneSecond = `{"retentionEnabled":true,"retentionSeconds":1}`

// totalMessages returns how many messages a queue holds, consumed or not.
func totalMessages(t *testing.T, b *harness.Broker, q string) int {
	t.Helper()
	a := b.Get(t, "/api/v1/resources/queues/"+q)
	require.Equal(t, http.StatusOK, a.Status, a)
	var detail struct {
		Totals struct {
			Total *int `json:"total"`
		} `json:"totals"`
	}
	a.Into(t, &detail)
	require.NotNil(t, detail.Totals.Total, a)
	return *detail.Totals.Total
}

// backdate ages a queue's segments and sidecar rows, and the partition watermarks that track the
// oldest of them.
func backdate(t *testing.T, db *harness.Database, q string, by time.Duration) {
	t.Helper()
	const partitions = `SELECT p.id FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1`
	for _, sql := range []string{
		`UPDATE queen.log_segments SET created_at = created_at - $2::interval WHERE partition_id IN (` + partitions + `)`,
		`UPDATE queen.log_txns SET created_at = created_at - $2::interval WHERE partition_id IN (` + partitions + `)`,
		`UPDATE queen.log_partitions SET oldest_live_at = oldest_live_at - $2::interval,
			oldest_txn_at = oldest_txn_at - $2::interval WHERE id IN (` + partitions + `)`,
	} {
		db.Exec(t, sql, q, by)
	}
}

func leaderLocks(t *testing.T, db *harness.Database) int {
	t.Helper()
	return harness.Value[int](t, db, `SELECT count(*) FROM pg_locks
		WHERE locktype = 'advisory' AND objid = $1 AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`, leaderLock)
}

// awaitNoLeader waits until a stopped maintainer's lock is free. If the stop interrupted a
// statement, the lock is released only when the server ends the session.
func awaitNoLeader(t *testing.T, db *harness.Database) {
	t.Helper()
	harness.Eventually(t, time.Minute, "the lock is free", func() bool { return leaderLocks(t, db) == 0 })
}

func TestMaintainerDeletesWhatAConfigureAllows(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	m := harness.StartMaintainer(t, b.DB)
	kept, going := queueName(t), queueName(t)
	b.Configure(t, going, keepsOneSecond)
	b.PushEach(t, kept, "p", 3)
	b.PushEach(t, going, "p", 3)
	harness.Eventually(t, maintenance, "the messages are deleted", func() bool { return totalMessages(t, b, going) == 0 })
	require.Equal(t, 3, totalMessages(t, b, kept), "nothing is deleted without retention")
	b.RequireNone(t, harness.PopPath(going, ""))
	require.Equal(t, 3, harness.Value[int](t, b.DB, `SELECT sum(messages_deleted) FROM queen.retention_history WHERE retention_type = 'retention'`))
	harness.Eventually(t, maintenance, "the sweep is logged", func() bool { return strings.Contains(m.Log(), "msg=swept") })
	require.Positive(t, m.Metric(t, `queen_retention_segments_total{phase="retention"}`))
	require.Equal(t, 1.0, m.Metric(t, "queen_retention_leader"))

	m.Terminate(t)
	awaitNoLeader(t, b.DB)
	b.PushEach(t, going, "p", 1)
	require.Len(t, b.Pop(t, going, "").Messages, 1)
	require.Equal(t, 3, harness.Value[int](t, b.DB, `SELECT p.last_offset FROM queen.log_partitions AS p
		JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1`, going), "offsets go on")
}

// The test checks the output of the jobs other than retention.
func TestMaintainerWritesStatisticsAndMetrics(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	q := queueName(t)
	b.PushEach(t, q, "p", 3)
	m := harness.StartMaintainer(t, b.DB, "STATS_INTERVAL_MS=1000", "METRICS_FLUSH_MS=1000", "RETAINED_BYTES_INTERVAL_MS=1000")
	harness.Eventually(t, maintenance, "the queue is in the statistics, with its bytes", func() bool {
		return harness.Value[bool](t, b.DB, `SELECT EXISTS (SELECT 1 FROM queen.stats AS s JOIN queen.queues AS q ON q.id = s.queue_id
			WHERE q.name = $1 AND s.stat_type = 'queue' AND s.pending_messages = 3 AND s.retained_bytes > 0)`, q)
	})
	harness.Eventually(t, maintenance, "the process has stored its metrics", func() bool {
		return harness.Value[bool](t, b.DB, `SELECT EXISTS (SELECT 1 FROM queen.system_metrics WHERE service = 'maintainer' AND hostname = $1)`,
			strings.TrimPrefix(m.URL, "http://"))
	})
	m.Terminate(t)
	require.NotContains(t, m.Log(), "level=ERROR")
}

// TestMaintainerWaitsForTheSchema starts it on an empty database.
func TestMaintainerWaitsForTheSchema(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	// The timeout for reaching the server does not apply to waiting for the schema.
	m := harness.LaunchMaintainer(t, db, "QUEEN_BOOT_DB_WAIT_MS=1")
	harness.Eventually(t, maintenance, "it says what it waits for", func() bool {
		ready, why := m.Ready(t)
		require.False(t, ready)
		return strings.Contains(why, "the schema is not ready")
	})
	require.Equal(t, http.StatusOK, m.Get(t, "/live").Status)
	require.Equal(t, http.StatusOK, m.Get(t, "/health").Status)
	harness.Migrate(t, db)
	harness.Eventually(t, maintenance, "it is ready", func() bool {
		ready, _ := m.Ready(t)
		return ready
	})
	// The statistics job may briefly be between two statements.
	harness.Eventually(t, maintenance, "no transaction is left open", func() bool {
		return !harness.Value[bool](t, db, `SELECT EXISTS (SELECT 1 FROM pg_stat_activity
			WHERE datname = current_database() AND state = 'idle in transaction')`)
	})
}

func TestMaintainerWarnsAboutWhatItDoesNotRead(t *testing.T) {
	t.Parallel()
	r := harness.Maintain(t, harness.NewDatabase(t), []string{
		"RETENTION_PARALLELISM=4", "PARTITION_CLEANUP_DAYS=0", "QUEEN_PARTITION_CLEANUP_ENABLE=0",
		"PG_PASSWORD=tell-nobody", "PG_HOST=127.0.0.1", "PG_PORT=1", "QUEEN_BOOT_DB_WAIT_MS=1",
	})
	require.Equal(t, 1, r.Code, "the database is unreachable")
	require.Contains(t, r.Stderr, "variable=RETENTION_PARALLELISM")
	require.Contains(t, r.Stderr, "variable=PARTITION_CLEANUP_DAYS requested=0 effective=1")
	require.Contains(t, r.Stderr, "did_you_mean=QUEEN_PARTITION_CLEANUP_ENABLED")
	require.Contains(t, r.Stderr, `msg="config: jobs"`)
	require.NotContains(t, r.Stderr, "tell-nobody")
}

func TestRunOncePrintsWhatItDid(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	q, evicting := queueName(t), queueName(t)
	b.Configure(t, q, keepsOneSecond)
	b.Configure(t, evicting, `{"maxWaitTimeSeconds":1}`)
	b.PushEach(t, q, "p", 3)
	b.PushTogether(t, evicting, "p", 4)
	backdate(t, b.DB, q, time.Hour)
	backdate(t, b.DB, evicting, time.Hour)

	dry := harness.Maintain(t, b.DB, nil, "run-once", "--dry-run")
	require.Zero(t, dry.Code, dry.Stderr)
	require.Contains(t, dry.Stdout, "Dry run, nothing was deleted. A cycle would now delete 4 segments with 7 messages")
	requireRow(t, dry.Stdout, "retention", q, "3", "3")
	require.Equal(t, 3, totalMessages(t, b, q))
	require.Equal(t, 4, totalMessages(t, b, evicting))

	done := harness.Maintain(t, b.DB, nil, "run-once")
	require.Zero(t, done.Code, done.Stderr)
	require.Contains(t, done.Stdout, "Deleted 4 segments with 7 messages")
	requireRow(t, done.Stdout, "retention", q, "3", "3")
	requireRow(t, done.Stdout, "eviction", evicting, "-", "4")
	require.Zero(t, totalMessages(t, b, q))
	require.Zero(t, totalMessages(t, b, evicting))

	idle := harness.Maintain(t, b.DB, nil, "run-once")
	require.Zero(t, idle.Code, idle.Stderr)
	require.Contains(t, idle.Stdout, "Nothing was due.")
	require.Zero(t, leaderLocks(t, b.DB))
}

// requireRow requires a row of the table of run-once.
func requireRow(t *testing.T, table, phase, queue, segments, messages string) {
	t.Helper()
	for line := range strings.Lines(table) {
		if cells := strings.Fields(line); len(cells) > 4 && cells[0] == phase && cells[1] == queue {
			require.Equal(t, []string{segments, messages}, cells[3:5], line)
			return
		}
	}
	require.Fail(t, "no such row", "%s of %s in\n%s", phase, queue, table)
}

// The test holds the leader lock itself.
func TestRunOnceLeavesTheWorkToALeader(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	conn, err := b.DB.Pool.Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()
	_, err = conn.Exec(t.Context(), `SELECT pg_advisory_lock($1)`, leaderLock)
	require.NoError(t, err)
	r := harness.Maintain(t, b.DB, nil, "run-once")
	require.Equal(t, 3, r.Code, r.Stderr)
	require.Empty(t, r.Stdout)
	require.Contains(t, r.Stderr, "another maintainer is in the middle of a cycle; nothing was done")
	r = harness.Maintain(t, b.DB, nil, "run-once", "--json")
	require.Equal(t, 3, r.Code, r.Stderr)
	require.Contains(t, r.Stdout, `"led":false`)
	_, err = conn.Exec(t.Context(), `SELECT pg_advisory_unlock($1)`, leaderLock)
	require.NoError(t, err)
}

// The maintainer is asked to stop while a step waits for a partition lock.
func TestMaintainerStopsInTheMiddleOfAStep(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	q := queueName(t)
	b.Configure(t, q, keepsOneSecond)
	b.PushEach(t, q, "p", 3)
	backdate(t, b.DB, q, time.Hour)
	tx, err := b.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(context.Background()) }()
	_, err = tx.Exec(t.Context(), `SELECT 1 FROM queen.log_partitions FOR UPDATE`)
	require.NoError(t, err)
	m := harness.StartMaintainer(t, b.DB)
	harness.Eventually(t, maintenance, "a step waits", func() bool { return waitingStatements(t, b) > 0 })
	began := time.Now()
	m.Terminate(t)
	require.Less(t, time.Since(began), 10*time.Second)
	awaitNoLeader(t, b.DB)
	require.NoError(t, tx.Rollback(t.Context()))
	require.Equal(t, 3, totalMessages(t, b, q))
}

// TestMaintainerStaysSmall checks the peak memory after many cycles over a hundred partitions and
// several metric scrapes.
func TestMaintainerStaysSmall(t *testing.T) {
	t.Parallel()
	if harness.Race() {
		t.Skip("the race detector needs memory of its own")
	}
	b := harness.Start(t)
	m := harness.StartMaintainer(t, b.DB, "RETENTION_INTERVAL=10", "STATS_INTERVAL_MS=1000", "METRICS_FLUSH_MS=1000")
	if m.PeakMemory(t) == 0 {
		t.Skip("needs /proc")
	}
	q := queueName(t)
	b.Configure(t, q, keepsOneSecond)
	for _, partition := range partitions(100) {
		b.PushTogether(t, q, partition, 10)
	}
	harness.Eventually(t, maintenance, "the messages are deleted", func() bool {
		m.Get(t, "/metrics")
		return totalMessages(t, b, q) == 0
	})
	used := m.PeakMemory(t)
	t.Logf("%d MiB", used>>20)
	require.Less(t, used, int64(maintainerMemory))
}
