package e2e_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// stageRows inserts n messages as queen.send does. They are delayed by delay, unless that is 0.
func stageRows(t *testing.T, db *harness.Database, tenant, queue, partition string, n int, delay time.Duration) {
	t.Helper()
	if delay == 0 {
		db.Exec(t, `INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", payload)
			SELECT queen.log_staged_shard_v1($2, $3), $1, gen_random_uuid(), $2, $3, '1' FROM generate_series(1, $4)`, tenant, queue, partition, n)
		return
	}
	db.Exec(t, `INSERT INTO queen.log_staged_delayed (deliver_at, tenant_id, message_id, queue, "partition", payload)
		SELECT now() + make_interval(secs => $5), $1, gen_random_uuid(), $2, $3, '1' FROM generate_series(1, $4)`, tenant, queue, partition, n, delay.Seconds())
}

type stagedCount struct {
	Queue          string
	Ready, Delayed int
	OldestAgeMs    int64
	Capped         bool
	Queues         []stagedCount
}

func stagingOf(t *testing.T, b *harness.Broker) (s stagedCount) {
	t.Helper()
	a := b.Get(t, "/api/v1/staging")
	require.Equal(t, http.StatusOK, a.Status, a)
	a.Into(t, &s)
	return s
}

func TestStagingBacklogIsReportedAndPurgedWithoutASweeper(t *testing.T) {
	t.Parallel()
	b, tenant := harness.StartOne(t), harness.Tenant()
	require.JSONEq(t, `{"ready":0,"delayed":0,"oldestAgeMs":0,"capped":false,"queues":[]}`, string(b.Get(t, "/api/v1/staging").Body))

	b.PushEach(t, "orders", "ann", 1)
	const many = 5001 // more than one step of a purge
	stageRows(t, b.DB, tenant, "orders", "ann", many, 0)
	stageRows(t, b.DB, tenant, "orders", "ann", many, time.Hour)
	stageRows(t, b.DB, tenant, "orders", "bob", 2, 0)
	stageRows(t, b.DB, tenant, "mail", "ann", 3, -2*time.Hour)
	b.DB.Exec(t, `UPDATE queen.log_staged SET created_at = now() - INTERVAL '1 hour' WHERE "partition" = 'bob'`)
	b.DB.Exec(t, `UPDATE queen.log_staged_delayed SET created_at = now() - INTERVAL '9 hours'`)
	b.DB.Exec(t, `INSERT INTO queen.log_schedules (tenant_id, queue, schedule_key, every_ms, payload, next_at, retry_at)
		VALUES ($1, 'orders', 'late', 1000, '1', now() - INTERVAL '1 hour', NULL),
		       ($1, 'orders', 'failing', 1000, '1', now() - INTERVAL '3 hours', now() + INTERVAL '1 hour')`, tenant)

	s := stagingOf(t, b)
	hours := func(ms int64) int64 { return ms / time.Hour.Milliseconds() }
	require.Equal(t, []any{many + 5, many, int64(2), false}, []any{s.Ready, s.Delayed, hours(s.OldestAgeMs), s.Capped})
	require.Len(t, s.Queues, 2)
	for i, want := range [][]any{{"mail", 3, 0, int64(2)}, {"orders", many + 2, many, int64(1)}} {
		require.Equal(t, want, []any{s.Queues[i].Queue, s.Queues[i].Ready, s.Queues[i].Delayed, hours(s.Queues[i].OldestAgeMs)})
	}
	harness.Eventually(t, time.Minute, "the gauge", func() bool { return b.Metric(t, "queen_staging_backlog_messages") == many+5 })
	require.Zero(t, b.Metric(t, "queen_staging_backlog_capped"))
	require.InDelta(t, 2*3600, b.Metric(t, "queen_staging_oldest_age_seconds"), 600)
	require.InDelta(t, 3*3600, b.Metric(t, "queen_schedules_oldest_late_seconds"), 600)

	require.Equal(t, [3]int{2*many + 3}, purged(t, b, "orders", `{"dryRun":true}`))
	require.Equal(t, [3]int{2*many + 1}, purged(t, b, "orders", `{"partition":"ann"}`))
	require.Equal(t, [3]int{2}, purged(t, b, "orders", `{"partition":"bob"}`), "a partition with only staged messages")
	require.Equal(t, 3, stagingOf(t, b).Ready)
	require.Equal(t, [3]int{3}, purged(t, b, "mail", `{}`), "a queue with only staged messages")
	require.Equal(t, http.StatusNotFound, b.Post(t, purgePath("mail"), `{}`).Status)
	require.Empty(t, stagingOf(t, b).Queues)
	require.Equal(t, 2, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.log_schedules`))

	b.DB.Exec(t, `INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", payload)
		SELECT 0, $1, gen_random_uuid(), 'q' || g, 'p', '1' FROM generate_series(1, 1000) AS g`, tenant)
	require.False(t, stagingOf(t, b).Capped)
	stageRows(t, b.DB, tenant, "one more", "p", 1, 0)
	s = stagingOf(t, b)
	require.Equal(t, []any{1001, 1000, true}, []any{s.Ready, len(s.Queues), s.Capped})
}

func TestStagingBacklogIsCountedUpToALimit(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	b := harness.StartOne(t)
	stageRows(t, b.DB, harness.Tenant(), "q", "p", 100_000, 0)
	require.False(t, stagingOf(t, b).Capped)
	stageRows(t, b.DB, harness.Tenant(), "q", "p", 1, 0)
	s := stagingOf(t, b)
	require.Equal(t, []any{100_000, true}, []any{s.Ready, s.Capped})
	harness.Eventually(t, time.Minute, "the gauge", func() bool { return b.Metric(t, "queen_staging_backlog_capped") == 1 })
	require.EqualValues(t, 100_000, b.Metric(t, "queen_staging_backlog_messages"))
}
