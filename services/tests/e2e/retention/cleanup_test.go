package retention_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// untouched is longer than the default cleanup window.
const untouched = 31 * 24 * time.Hour

// abandonPartitions backdates a queue's messages and all timestamps of its partitions by longAgo.
func abandonPartitions(t *testing.T, db *harness.Database, queue string) {
	t.Helper()
	ageAll(t, db, queue)
	backdateActivity(t, db, queue, longAgo)
}

// backdateActivity moves the last push and all group activity of a queue's partitions into the
// past.
func backdateActivity(t *testing.T, db *harness.Database, queue string, by time.Duration) {
	t.Helper()
	const mine = `(SELECT p.id FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1)`
	db.Exec(t, `UPDATE queen.log_partitions SET created_at = created_at - $2::interval, last_write_at = last_write_at - $2::interval
		WHERE id IN `+mine, queue, by)
	db.Exec(t, `UPDATE queen.log_consumers SET created_at = created_at - $2::interval,
		lease_acquired_at = lease_acquired_at - $2::interval, lease_expires_at = lease_expires_at - $2::interval
		WHERE partition_id IN `+mine, queue, by)
}

// emptied prepares a partition that retention can empty: it pushes and consumes messages, ages
// them, and marks the partition as idle for the given time.
func (c *fixture) emptied(t *testing.T, silent time.Duration) {
	t.Helper()
	c.Configure(t, c.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	c.push(t, 3)
	c.consume(t, "g", 3)
	c.age(t, 2, longAgo)
	backdateActivity(t, c.DB, c.queue, silent)
}

func (c *fixture) partitions(t *testing.T) int {
	t.Helper()
	return harness.Value[int](t, c.DB, `SELECT count(*) FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1`, c.queue)
}

// One group subscribed from the start of the queue and the other from its end.
func TestGroupEntersARecreatedPartitionByItsSubscription(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	x.push(t, 3)
	require.Len(t, x.Pop(t, x.queue, "consumerGroup=all&batch=10&autoAck=true").Messages, 3)
	x.RequireNone(t, harness.PopPath(x.queue, "consumerGroup=new&subscriptionMode=new"))
	old := x.pid(t, partition)
	abandonPartitions(t, x.DB, x.queue)
	x.cycle(t)
	require.Zero(t, x.partitions(t))
	x.push(t, 2)
	require.NotEqual(t, old, x.pid(t, partition))
	require.Equal(t, watermarks{start: 0, last: 1, txns: 0}, x.watermarks(t), "offsets begin at 0")
	for _, group := range []string{"all", "new"} {
		require.Equal(t, numbers(0, 2), x.Pop(t, x.queue, "consumerGroup="+group+"&batch=10&autoAck=true").Payloads(), group)
		require.EqualValues(t, 2, x.DB.Cursor(t, x.queue, partition, group).TotalConsumed, "the count begins anew")
	}
	requireSound(t, x.DB)
}

func TestCleanupWindowAndSwitch(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	kept := own(t)
	gone := kept.another(t)
	kept.emptied(t, 2*day)
	gone.emptied(t, 4*day)
	kept.cycle(t, "PARTITION_CLEANUP_DAYS=3", "QUEEN_PARTITION_CLEANUP_ENABLED=false")
	require.Equal(t, []int{1, 1}, []int{kept.partitions(t), gone.partitions(t)})
	forgetClocks(t, kept.DB)
	kept.cycle(t, "PARTITION_CLEANUP_DAYS=3")
	require.Equal(t, []int{1, 0}, []int{kept.partitions(t), gone.partitions(t)})
}

// forgetClocks deletes the stored last-run times, so that all of a maintainer's periodic jobs are
// due.
func forgetClocks(t *testing.T, db *harness.Database) {
	t.Helper()
	db.Exec(t, `DELETE FROM queen.system_state WHERE key LIKE 'maintenance_clock%'`)
}
