package retention_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// These are the values of retention_type in the history.
const (
	byAge      = "retention"
	byConsumed = "completed_retention"
	byMaxWait  = "max_wait_time_eviction"
	byCleanup  = "__partition_deleted__"
)

// The test compares the row versions of the remaining segments.
func TestSurvivorsAreNotRewritten(t *testing.T) {
	t.Parallel()
	x := shared(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	x.push(t, 2)
	x.together(t, 5)
	x.push(t, 2)
	x.age(t, 1, longAgo)
	versions := func() string {
		return harness.Value[string](t, x.DB, `SELECT string_agg(format('%s %s %s %s', base_offset, ctid, xmin, md5(blob)), ', ' ORDER BY base_offset)
			FROM queen.log_segments WHERE partition_id = $1 AND base_offset > 1`, x.pid(t, partition))
	}
	before := versions()
	x.cycle(t)
	x.requireStart(t, 2)
	require.Equal(t, before, versions())
}

// A partition appears while one group is inactive, and another group consumes it.
func TestGroupThatHasNotSeenAPartitionYetLosesNothing(t *testing.T) {
	t.Parallel()
	x := shared(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"completedRetentionSeconds":3600}`)
	x.Push(t, harness.Item{Queue: x.queue, Partition: "first", Payload: "m"})
	for _, group := range []string{"away", "here"} {
		p := x.Pop(t, x.queue, "consumerGroup="+group+"&batch=10")
		x.AckOK(t, group, p.Acks("completed")...)
	}
	x.push(t, 3)
	x.consume(t, "here", 3)
	x.age(t, 2, longAgo)
	x.cycle(t)
	x.requireStart(t, 0)
	x.consume(t, "away", 2)
	x.cycle(t)
	x.requireStart(t, 2)
}

// Each rule has 30 partitions with three segments each.
func TestShallowPartitionsShareAStep(t *testing.T) {
	t.Parallel()
	x := own(t)
	waiting := x.another(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	waiting.Configure(t, waiting.queue, `{"maxWaitTimeSeconds":3600}`)
	makeBacklog(t, x, 30, 3)
	makeBacklog(t, waiting, 30, 3)
	x.cycle(t)
	require.Equal(t, []string{byAge + " 90 30", byMaxWait + " 90 30"}, harness.Value[[]string](t, x.DB,
		`SELECT array_agg(concat_ws(' ', retention_type, messages_deleted, partitions) ORDER BY id) FROM queen.retention_history`))
	require.Zero(t, harness.Value[int](t, x.DB, `SELECT count(*) FROM queen.log_txns`))
	requireSound(t, x.DB)
}

// A slow group holds due data for several cycles, so the maintainer backs off from the partition.
// Then the group catches up.
func TestHeldPartitionGoesSoonAfterItsGroupMovesOn(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"completedRetentionSeconds":3600}`)
	x.push(t, 4)
	x.consume(t, "slow", 1)
	x.age(t, 3, longAgo)
	harness.StartMaintainer(t, x.DB, "RETENTION_INTERVAL=100")
	harness.Eventually(t, timeout, "what was consumed is gone", func() bool { return x.watermarks(t).start == 1 })
	x.consume(t, "slow", 3)
	harness.Eventually(t, longtest.Pick(timeout, 7*time.Second), "so is the rest", func() bool { return x.watermarks(t).start == 4 })
}
