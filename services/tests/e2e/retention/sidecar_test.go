package retention_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const unresolvedText = "unresolvable: transaction not in the ack window (hash purged or never pushed); if leased, the message redelivers"

// hashes counts the sidecar rows of the test's partition.
func (c *fixture) hashes(t *testing.T) int {
	t.Helper()
	return harness.Value[int](t, c.DB, `SELECT count(*) FROM queen.log_txns WHERE partition_id = $1`, c.pid(t, partition))
}

// Two messages are delivered and their hashes are purged. The first is acked under the lease. The
// ack of the second is rejected after the lease has expired, and the message is redelivered.
func TestLateAckBeyondTheWindowNeedsALease(t *testing.T) {
	t.Parallel()
	x := shared(t)
	x.push(t, 3)
	p := x.lease(t, "g", 2)
	x.age(t, 1, longAgo)
	x.cycle(t)
	require.Equal(t, 1, x.hashes(t))

	x.AckOK(t, "g", p.Messages[0].Ack("completed"))
	x.DB.ExpireLeases(t, x.queue)
	for _, status := range []string{"completed", "failed"} {
		late := p.Messages[1].Ack(status)
		late.LeaseID = ""
		require.Equal(t, unresolvedText, x.Ack(t, "g", late)[0].ErrorText())
	}
	require.Equal(t, numbers(1, 3), x.Pop(t, x.queue, "consumerGroup=g&batch=10").Payloads())
}

// Retention removes messages while their hashes remain.
func TestHashThatOutlivesItsMessageIsHarmless(t *testing.T) {
	t.Parallel()
	x := shared(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600,"dedupWindowSeconds":360000}`)
	id := x.PushQueued(t, harness.Item{Queue: x.queue, Partition: partition, TransactionID: "first", Payload: 0})[0]
	x.push(t, 2)
	p := x.lease(t, "g", 2)
	x.age(t, 1, 2*hour*time.Second)
	x.cycle(t)
	require.Equal(t, watermarks{start: 2, last: 2, txns: 0}, x.watermarks(t))
	requireSound(t, x.DB)

	r := x.Push(t, harness.Item{Queue: x.queue, Partition: partition, TransactionID: id, Payload: 9})[0]
	require.Equal(t, "duplicate", r.Status, "it is remembered as long as its hash")
	x.AckOK(t, "g", p.Messages[0].Ack("completed"))
	require.EqualValues(t, 0, x.DB.Committed(t, x.queue, partition, "g"))
	x.AckOK(t, "g", p.Messages[1].Ack("completed"))
	require.Equal(t, numbers(1, 2), x.Pop(t, x.queue, "consumerGroup=g").Payloads())
}
