package e2e_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const conflatingGroup = "consumerGroup=g&conflation=true&subscriptionMode=all"

// popNewest pushes n messages and returns the last one as a conflating group receives it.
func popNewest(t *testing.T, b *harness.Broker, q string, n int) harness.Message {
	t.Helper()
	ids := b.PushTogether(t, q, "p", n)
	p := b.PopPartition(t, q, "p", conflatingGroup)
	require.Len(t, p.Messages, 1)
	require.Equal(t, ids[n-1], p.Messages[0].TransactionID)
	return p.Messages[0]
}

func TestAckOfAConflatedLeaseCountsWhatItSkips(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, "METRICS_FLUSH_MS=1000")
	q := queueName(t)
	b.Configure(t, q, `{"dedupWindowSeconds":0}`)
	for route := range ackBodies {
		require.Equal(t, 99.0, ackResultOf(t, b, route, popNewest(t, b, q, 100), nil)["conflated"], route)
		require.Equal(t, 0.0, ackResultOf(t, b, route, popNewest(t, b, q, 1), nil)["conflated"], route)

		for range 3 {
			b.PushQueued(t, harness.Item{Queue: q, Partition: "p", TransactionID: "same", Payload: 1})
		}
		m := b.PopPartition(t, q, "p", conflatingGroup).Messages[0]
		later := b.PushTogether(t, q, "p", 1)
		require.Equal(t, 2.0, ackResultOf(t, b, route, m, object{"leaseId": nil})["conflated"], route)
		m = b.PopPartition(t, q, "p", conflatingGroup).Messages[0]
		require.Equal(t, later[0], m.TransactionID, "a push during the lease stays pending")
		b.AckOK(t, "g", m.Ack("completed"))
	}
	require.EqualValues(t, 3*105, b.DB.Cursor(t, q, "p", "g").TotalConsumed)

	var window object
	harness.Eventually(t, time.Minute, "the workload has every ack", func() bool {
		window = getObject(t, b, "/api/v1/analytics/workload")["tenant"].(object)["window"].(object)
		return window["ackSuccess"] == 3.0*4
	})
	require.Equal(t, 3.0*101, window["conflated"])
	// The gauge covers one minute, and the test may have run in two.
	last := harness.Value[float64](t, b.DB, `SELECT conflated::float8 FROM queen.queue_lag_metrics ORDER BY bucket_time DESC LIMIT 1`)
	require.Equal(t, last, b.Metric(t, `queen_queue_conflated_per_minute{queue="`+q+`"}`))
}

func TestBusyProducerDoesNotRenewTheRetriesOfAConflatingGroup(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"retryLimit":2}`)
	var ids []string
	for route := range ackBodies {
		m := popNewest(t, b, q, 3)
		ids = append(ids, m.TransactionID)
		require.Equal(t, len(ids), m.DeliveryAttempt)
		require.Equal(t, []int{0, 2, 3}[len(ids)-1], m.Attempt, "the first delivery has no attempt")
		require.Equal(t, len(ids) == 3, ackResultOf(t, b, route, m, object{"status": "failed"})["dlq"], route)
	}
	dead := b.DLQ(t, q, "")
	require.Len(t, dead, 1)
	require.Equal(t, ids[2], dead[0].TransactionID)
	require.EqualValues(t, 8, b.DB.Committed(t, q, "p", "g"))
}
