package retention_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// A consumer may ack messages that were evicted while it processed them.
func TestLeaseOnEvictedMessagesCanStillBeSettled(t *testing.T) {
	t.Parallel()
	x := shared(t)
	x.Configure(t, x.queue, `{"maxWaitTimeSeconds":3600}`)
	x.push(t, 3)
	p := x.lease(t, "g", 2)
	agePartitions(t, x.DB, []string{p.PartitionID}, 1, longAgo, segments)
	x.cycle(t)
	x.requireStart(t, 2)
	x.AckOK(t, "g", p.Acks("completed")...)
	require.Equal(t, numbers(2, 3), x.Pop(t, x.queue, "consumerGroup=g&batch=10").Payloads())
}

// The test tries to dead-letter a message whose segment is gone.
func TestEvictedMessageCannotBeDeadLettered(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]string{
		"by age":      `{"retentionEnabled":true,"retentionSeconds":3600}`,
		"by max wait": `{"maxWaitTimeSeconds":3600}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := shared(t)
			x.Configure(t, x.queue, options)
			x.push(t, 3)
			p := x.lease(t, "g", 2)
			agePartitions(t, x.DB, []string{p.PartitionID}, 1, longAgo, segments)
			x.cycle(t)
			x.requireStart(t, 2)
			r := x.Ack(t, "g", p.Messages[0].Ack("dlq"))[0]
			require.False(t, r.Success)
			require.Equal(t, "dlq rejected", r.ErrorText())
			require.EqualValues(t, -1, x.DB.Committed(t, x.queue, partition, "g"), "the cursor does not move")
			require.Empty(t, x.DLQ(t, x.queue, ""))
		})
	}
}

// No retention rule removes a dead letter. Only deleting the queue does.
func TestDeadLettersOutliveEveryRule(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600,"completedRetentionSeconds":3600,"maxWaitTimeSeconds":3600}`)
	x.push(t, 2)
	p := x.lease(t, "g", 1)
	require.True(t, x.AckOK(t, "g", p.Acks("dlq")...)[0].DLQ)
	x.DB.Exec(t, `UPDATE queen.log_dlq SET failed_at = failed_at - interval '1000 days'`)
	abandonPartitions(t, x.DB, x.queue)
	x.cycle(t)
	x.requireStart(t, 2)
	deadLetters := x.DLQ(t, x.queue, "")
	require.Len(t, deadLetters, 1)
	require.Equal(t, "0", string(deadLetters[0].Data), "with its payload")
	require.Equal(t, p.PartitionID, x.pid(t, partition), "and its partition is kept for it")

	x.DeleteQueue(t, x.queue)
	require.Zero(t, harness.Value[int](t, x.DB, `SELECT count(*) FROM queen.log_dlq`))
}
