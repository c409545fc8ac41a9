package sdk

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestTheRecommendedDefaultsWaitOutAFailureUntilAResume(t *testing.T) {
	t.Parallel()
	q := consumedOn(t, harness.StartOne(t, harness.BuiltInDefaults))
	options := client.RecommendedQueueOptions()
	options.RetryDelay = new(200 * time.Second) // so that only the resume ends the wait
	q.ok(q.c.SetQueueDefaults(t.Context(), options))
	stored, err := q.c.QueueDefaults(t.Context())
	require.NoError(t, err)
	require.Equal(t, []any{"tenant", options.RetryDelay}, []any{stored.Source, stored.Effective.RetryDelay})

	q.fill(1, "p")
	q.Ack(t, "g", q.Pop(t, q.queue, "consumerGroup=g").Acks("failed")...)
	scope := client.Scope{Queue: q.queue, Group: "g"}
	resumed, err := q.c.Resume(t.Context(), scope)
	require.NoError(t, err)
	require.EqualValues(t, 1, resumed.PartitionsWaiting)
	resumed, err = q.c.ResumeWaiting(t.Context(), scope)
	require.NoError(t, err)
	require.Equal(t, []int64{1, 0}, []int64{resumed.WaitsEnded, resumed.PartitionsWaiting})
	require.Len(t, q.PopPartition(t, q.queue, "p", "consumerGroup=g").Messages, 1)

	stored, err = q.c.DeleteQueueDefaults(t.Context())
	require.NoError(t, err)
	require.Equal(t, "none", stored.Source)
}

func TestEachReplayCallCanReachOnlyTheGroupThatFailed(t *testing.T) {
	t.Parallel()
	q, ctx := newConsumed(t), t.Context()
	q.fill(1, "p")
	first := q.PopPartition(t, q.queue, "p", "consumerGroup=other&autoAck=true").Messages[0]
	last := q.PopPartition(t, q.queue, "p", "consumerGroup=g")
	for _, replay := range []func(client.DeadLetter){
		func(d client.DeadLetter) {
			q.ok(q.c.ReplayDeadLetter(ctx, d.ID, client.ReplayOptions{OnlyGroup: true}))
		},
		func(d client.DeadLetter) { q.ok(q.c.ReplayMessage(ctx, d.PartitionID, d.TransactionID)) },
		func(client.DeadLetter) {
			q.ok(q.c.Redrive(ctx, client.DeadLetterFilter{Queue: q.queue}, client.RedriveOptions{OnlyGroup: true}))
		},
	} {
		q.Ack(t, "g", last.Acks("dlq")...)
		replay(q.deadLetters()[0])
		last = q.PopPartition(t, q.queue, "p", "consumerGroup=g")
		require.Len(t, last.Messages, 1)
		q.PopPartition(t, q.queue, "p", "consumerGroup=other").RequireEmpty(t)
	}
	q.Ack(t, "g", last.Acks("retry")...)
	batch, err := q.c.Pop(ctx, client.PopOptions{Queue: q.queue, Partition: "p", Group: "g"})
	require.NoError(t, err)
	require.Equal(t, &client.ReplayOf{ID: first.ID, TransactionID: first.TransactionID}, batch.Messages[0].ReplayOf)
}
