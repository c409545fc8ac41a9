package sdk

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestEphemeralMessagesArePoppedRepeatedAndAcknowledged(t *testing.T) {
	t.Parallel()
	ctx, queue := t.Context(), connect(t, harness.Shared(t)).Ephemeral(t.Name())
	const payload = `{"n": 12345678901234567890}`
	require.NoError(t, queue.Push(ctx, "ann",
		client.EphemeralOutgoing{Payload: json.RawMessage(payload), Headers: map[string]string{"k": "v"}}, client.EphemeralOutgoing{Payload: 2}))

	messages, err := queue.Pop(ctx, client.EphemeralPopOptions{Group: "g", Batch: 5, Wait: time.Minute})
	require.NoError(t, err)
	require.Len(t, messages, 2)
	require.Equal(t, &client.EphemeralMessage{ID: messages[0].ID, Partition: "ann", Data: json.RawMessage(payload), Headers: map[string]string{"k": "v"}}, messages[0])

	done := client.EphemeralAck{ID: messages[0].ID}
	results, err := queue.Ack(ctx, "g", done, client.EphemeralAck{ID: messages[1].ID, Status: client.AckRetry})
	require.NoError(t, err)
	require.Equal(t, []client.EphemeralAckResult{{ID: done.ID, Outcome: client.EphemeralAcked}, {ID: messages[1].ID, Outcome: client.EphemeralRedelivered}}, results)
	_, err = queue.Ack(ctx, "g", done)
	require.ErrorIs(t, err, client.ErrLeaseLost)
	_, err = queue.Ack(ctx, "g", client.EphemeralAck{ID: done.ID, Status: client.AckDeadLetter})
	require.ErrorIs(t, err, client.ErrInvalid)

	messages, err = queue.Pop(ctx, client.EphemeralPopOptions{Group: "g", Partition: "ann", AutoAck: true})
	require.NoError(t, err)
	require.Equal(t, 1, messages[0].Attempts)
	depth, err := queue.Depth(ctx, "g")
	require.NoError(t, err)
	require.Zero(t, depth.Pending)

	many := make([]client.EphemeralOutgoing, client.MaxEphemeralBatch+1)
	require.ErrorIs(t, queue.Push(ctx, "", many...), client.ErrInvalid)
	require.NoError(t, queue.Push(ctx, "", many[1:]...))
}

func TestEphemeralQueueIsConfiguredListedResetAndDeleted(t *testing.T) {
	t.Parallel()
	ctx, c := t.Context(), connect(t, harness.Shared(t))
	queue := c.Ephemeral(t.Name() + "/a b")
	options := client.EphemeralOptions{
		MaxBytes: 4096, MaxLength: 1, Policy: client.EphemeralReject, TTL: time.Hour, Lease: time.Minute,
		RetryLimit: 2, Window: 20 * time.Millisecond, WindowCount: 3,
	}
	declaration, err := queue.Configure(ctx, options)
	require.NoError(t, err)
	require.Equal(t, options, declaration.Options)
	require.NoError(t, queue.Push(ctx, "", client.EphemeralOutgoing{Payload: 1}))
	impatient := connect(t, harness.Shared(t), func(c *client.Config) { c.MaxAttempts = 1 })
	require.ErrorIs(t, impatient.Ephemeral(declaration.Queue).Push(ctx, "", client.EphemeralOutgoing{Payload: 2}), client.ErrQueueFull)

	var listed []client.EphemeralSummary
	for summary, err := range c.EphemeralQueues(ctx) {
		require.NoError(t, err)
		listed = append(listed, summary)
	}
	summary := listed[slices.IndexFunc(listed, func(s client.EphemeralSummary) bool { return s.Queue == declaration.Queue })]
	require.Equal(t, options, summary.Options)
	require.EqualValues(t, 1, summary.Depth)

	reset, err := queue.Reset(ctx)
	require.NoError(t, err)
	require.EqualValues(t, 1, reset.Dropped)
	deletion, err := queue.Delete(ctx)
	require.NoError(t, err)
	require.True(t, deletion.Deleted && deletion.Declared)
	_, err = queue.Depth(ctx, "")
	require.ErrorIs(t, err, client.ErrNotFound)
}
