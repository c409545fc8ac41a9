package sdk

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestHaltLastsUntilAResumeOrASkip(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.ok(q.c.ConfigureQueue(t.Context(), q.queue, client.QueueOptions{RetryLimit: new(1), OnExhausted: new("halt"), RetryDelay: new(time.Duration(0))}))
	q.fill(3, "bad")
	q.start(client.ConsumerConfig{}, failOne(errDown))
	stuck := q.awaitStuck("bad", "halted", 2)
	require.EqualValues(t, 1, *stuck.Offset)
	require.Equal(t, errDown.Error(), stuck.LastError)
	_, err := q.c.Ack(t.Context(), client.Ack{PartitionID: stuck.PartitionID, TransactionID: stuck.TransactionID, Group: consumerGroup})
	require.ErrorContains(t, err, "partition halted")
	var rejected *client.ItemError
	require.ErrorAs(t, err, &rejected)
	require.Equal(t, client.AckCodePartitionHalted, rejected.Code)
	q.awaitNewPartition()
	require.Equal(t, []int{0, 1, 1}, q.handled("bad"))

	q.ok(q.c.Resume(t.Context(), q.scope("bad")))
	q.awaitStuck("bad", "halted", 2)
	require.Equal(t, []int{0, 1, 1, 1, 1}, q.handled("bad"), "a resume gives all retries back")
	require.Empty(t, q.deadLetters())

	skipped, err := q.c.Skip(t.Context(), q.scope("bad"), 1)
	require.NoError(t, err)
	require.True(t, skipped.DeadLettered)
	_, err = q.c.Skip(t.Context(), q.scope("bad"), 1)
	var conflict *client.Error
	require.ErrorAs(t, err, &conflict)
	require.Equal(t, http.StatusConflict, conflict.StatusCode)
	q.awaitCommitted(2, "bad")
	require.Equal(t, []int{0, 1, 1, 1, 1, 2}, q.handled("bad"))
	require.Len(t, q.deadLetters(), 1)
}

func TestRetentionDeletesAHaltedMessageButNeitherItsHaltNorDeadLetters(t *testing.T) {
	t.Parallel()
	q := consumedOn(t, harness.StartOne(t))
	q.Configure(t, q.queue, `{"retryLimit":0,"onExhausted":"halt","retentionEnabled":true,"retentionSeconds":1}`)
	q.fill(2, "p")
	q.start(client.ConsumerConfig{}, func(_ context.Context, d *client.Delivery[int], _ int) error {
		return []error{client.GiveUp(errDown), errDown}[d.Value]
	})
	require.NotEmpty(t, q.awaitStuck("p", "halted", 1).TransactionID)
	harness.StartMaintainer(t, q.DB, "RETENTION_INTERVAL=200")
	q.await("the message is deleted", func() bool { return q.awaitStuck("p", "halted", 1).TransactionID == "" })
	require.Len(t, q.deadLetters(), 1)
}
