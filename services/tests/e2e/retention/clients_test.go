package retention_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// suiteWait is how long after the last push the existing clients' test suites wait for data with a
// ten-second window to disappear.
// The quick tests allow for a slow machine, but stay below the longest interval that they set.
func suiteWait() time.Duration { return longtest.Pick[time.Duration](50, 15) * time.Second }

// window returns the age in seconds at which these tests expect messages to be removed. The long
// tests use the clients' own value.
func window() int { return longtest.Pick(3, 10) }

// withWindow inserts the window into queue options.
func withWindow(options string) string { return fmt.Sprintf(options, window()) }

// TestClientSuites reproduces the retention tests of the existing clients, with the sweep interval
// that those tests expect.
func TestClientSuites(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	harness.StartMaintainer(t, b.DB, "RETENTION_INTERVAL=2000")
	start := func(t *testing.T, options string) *fixture {
		t.Helper()
		x := &fixture{Broker: b, queue: queueName(t)}
		x.Configure(t, x.queue, options)
		return x
	}
	t.Run("unconsumed messages after the window", func(t *testing.T) {
		t.Parallel()
		x := start(t, withWindow(`{"retentionEnabled":true,"retentionSeconds":%d,"completedRetentionSeconds":5}`))
		x.push(t, longtest.Pick(10, 100))
		x.requireGone(t, longtest.Pick[int64](10, 100), byAge)
	})
	t.Run("consumed messages of five seconds", func(t *testing.T) {
		t.Parallel()
		x := start(t, `{"retentionEnabled":true,"retentionSeconds":300,"completedRetentionSeconds":5}`)
		x.push(t, 20)
		x.consume(t, "g", 20)
		harness.Eventually(t, suiteWait(), "they are gone", func() bool { return x.watermarks(t).start == 20 })
		require.Equal(t, map[string]int64{byConsumed: 20}, x.removed(t))
	})
	t.Run("eviction after the window", func(t *testing.T) {
		t.Parallel()
		x := start(t, withWindow(`{"maxWaitTimeSeconds":%d}`))
		x.push(t, longtest.Pick(10, 100))
		x.requireGone(t, longtest.Pick[int64](10, 100), byMaxWait)
	})
	t.Run("eviction of what is leased", func(t *testing.T) {
		t.Parallel()
		x := start(t, withWindow(`{"maxWaitTimeSeconds":%d,"leaseTime":300}`))
		x.push(t, 5)
		x.lease(t, "g", 5)
		x.requireGone(t, 5, byMaxWait)
	})
	t.Run("a consumer reads on across an eviction", func(t *testing.T) {
		t.Parallel()
		x := start(t, withWindow(`{"maxWaitTimeSeconds":%d}`))
		x.push(t, 3)
		x.consume(t, "g", 1)
		x.requireGone(t, 3, byMaxWait)
		x.PushQueued(t, harness.Item{Queue: x.queue, Partition: partition, Payload: "after"})
		require.Equal(t, []string{`"after"`}, x.Pop(t, x.queue, "consumerGroup=g&batch=10&wait=true&timeout=5000").Payloads())
	})
	t.Run("acks across the sweep", func(t *testing.T) {
		t.Parallel()
		x := start(t, `{"dedupWindowSeconds":60}`)
		x.push(t, 4)
		p := x.lease(t, "g", 4)
		agePartitions(t, b.DB, []string{p.PartitionID}, 1, 20*time.Minute, sidecar)
		agePartitions(t, b.DB, []string{p.PartitionID}, 3, 10*time.Minute, sidecar)
		harness.Eventually(t, suiteWait(), "the window has passed", func() bool { return x.watermarks(t).txns == 2 })
		x.AckOK(t, "g", p.Messages[1].Ack("completed"))
		require.EqualValues(t, 1, b.DB.Committed(t, x.queue, partition, "g"))
		x.AckOK(t, "g", p.Messages[3].Ack("completed"))
		require.EqualValues(t, 3, b.DB.Committed(t, x.queue, partition, "g"), "acking a younger message completes all before it")
	})
	t.Run("a group's empty-scan watermark does not hide messages", func(t *testing.T) {
		t.Parallel()
		x := start(t, withWindow(`{"maxWaitTimeSeconds":%d}`))
		x.push(t, 2)
		x.consume(t, "g", 2)
		x.RequireNone(t, harness.PopPath(x.queue, "consumerGroup=g"))
		b.DB.Exec(t, `INSERT INTO queen.consumer_watermarks (queue_id, consumer_group, last_empty_scan_at)
			SELECT id, 'g', now() FROM queen.queues WHERE name = $1
			ON CONFLICT (queue_id, consumer_group) DO UPDATE SET last_empty_scan_at = now(), updated_at = now()`, x.queue)
		x.requireGone(t, 2, byMaxWait)
		x.PushQueued(t, harness.Item{Queue: x.queue, Partition: partition, Payload: 2})
		require.Equal(t, numbers(2, 3), x.Pop(t, x.queue, "consumerGroup=g&batch=10").Payloads())
	})
}

// requireGone waits as the clients' suites do. It requires that the rule removed n messages, and
// none before the window had passed.
func (c *fixture) requireGone(t *testing.T, n int64, rule string) {
	t.Helper()
	pid := c.pid(t, partition)
	last := harness.Value[time.Time](t, c.DB, `SELECT max(created_at) FROM queen.log_segments WHERE partition_id = $1`, pid)
	first := harness.Value[time.Time](t, c.DB, `SELECT min(created_at) FROM queen.log_segments WHERE partition_id = $1`, pid)
	harness.Eventually(t, timeout, "they are gone", func() bool { return c.watermarks(t).start == n })
	var began, ended time.Time
	c.DB.Row(t, `SELECT min(executed_at), max(executed_at) FROM queen.retention_history WHERE partition_id = $1`, []any{pid}, []any{&began, &ended})
	require.Less(t, ended.Sub(last), suiteWait())
	require.GreaterOrEqual(t, began.Sub(first), time.Duration(window())*time.Second)
	require.Equal(t, map[string]int64{rule: n}, c.removed(t))
	c.PopPartition(t, c.queue, partition, "batch=100&consumerGroup="+queueName(t)).RequireEmpty(t)
	requireSound(t, c.DB)
}

// The test pushes for four seconds to a queue with a maximum wait. If the maintainer's cycles are
// too far apart, it must run extra evictions between them.
func TestEvictionIsPunctualWhateverTheInterval(t *testing.T) {
	t.Parallel()
	for _, interval := range longtest.Pick([]string{"60000"}, []string{"2000", "", "60000"}) {
		t.Run(interval, func(t *testing.T) {
			t.Parallel()
			x := own(t)
			x.Configure(t, x.queue, fmt.Sprintf(`{"maxWaitTimeSeconds":%d}`, max(window(), 5)))
			pushes := time.NewTicker(500 * time.Millisecond)
			defer pushes.Stop()
			for range 8 {
				x.push(t, 1)
				<-pushes.C
			}
			harness.StartMaintainer(t, x.DB, "RETENTION_INTERVAL="+interval)
			harness.Eventually(t, timeout, "all are evicted", func() bool { return x.watermarks(t).start == 8 })
			last := harness.Value[time.Time](t, x.DB, `SELECT last_write_at FROM queen.log_partitions`)
			ended := harness.Value[time.Time](t, x.DB, `SELECT max(executed_at) FROM queen.retention_history`)
			require.Less(t, ended.Sub(last), suiteWait())
			require.Equal(t, map[string]int64{byMaxWait: 8}, x.removed(t))
		})
	}
}

// makeBacklog fills n partitions of a queue with old segments. One push creates each partition and
// its first segment, and SQL copies that segment.
func makeBacklog(t *testing.T, x *fixture, n, rows int) {
	t.Helper()
	items := make([]harness.Item, n)
	for i := range items {
		items[i] = harness.Item{Queue: x.queue, Partition: fmt.Sprintf("part-%03d", i), Payload: i}
	}
	x.PushQueued(t, items...)
	for _, table := range []string{"queen.log_segments", "queen.log_txns"} {
		column := map[string]string{"queen.log_segments": "blob", "queen.log_txns": "hashes"}[table]
		x.DB.Exec(t, `INSERT INTO `+table+` (partition_id, base_offset, end_offset, created_at, `+column+`)
			SELECT s.partition_id, g, g, s.created_at, s.`+column+`
			FROM `+table+` AS s JOIN queen.log_partitions AS p ON p.id = s.partition_id
			JOIN queen.queues AS q ON q.id = p.queue_id, generate_series(1, $2::int - 1) AS g
			WHERE q.name = $1`, x.queue, rows)
	}
	x.DB.Exec(t, `UPDATE queen.log_partitions SET last_offset = $2::int - 1
		WHERE queue_id = (SELECT id FROM queen.queues WHERE name = $1)`, x.queue, rows)
	ageAll(t, x.DB, x.queue)
}
