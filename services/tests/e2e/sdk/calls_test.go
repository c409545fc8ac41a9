package sdk

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestNamesAndPayloadsArriveUnchanged(t *testing.T) {
	t.Parallel()
	c, ctx := connect(t, harness.Shared(t)), t.Context()
	payload := json.RawMessage("{\"n\": 12345678901234567890123,\n \"html\": \"<&>\"}")
	for _, name := range []string{"a/b", "..", "100% ?#&+", "\"\\", "ünï 😀"} {
		queue := t.Name() + name
		message := client.Outgoing{Queue: queue, Partition: name, TransactionID: name, Payload: payload, Headers: map[string]string{name: name}}
		for _, want := range []client.PushStatus{client.Queued, client.Duplicate} {
			results, err := c.Push(ctx, message)
			require.NoError(t, err)
			require.Equal(t, want, results[0].Status)
		}
		batch, err := c.Pop(ctx, client.PopOptions{Queue: queue, Partition: name, Group: name, Wait: time.Minute})
		require.NoError(t, err)
		require.Len(t, batch.Messages, 1)
		m := batch.Messages[0]
		require.Equal(t, []any{queue, name, name, name, message.Headers, payload}, []any{m.Queue, m.Partition, m.TransactionID, m.Group, m.Headers, m.Data})
	}
}

func TestAutopilotReportsWhatTheBrokerChose(t *testing.T) {
	t.Parallel()
	c, ctx := connect(t, harness.StartOne(t)), t.Context()
	_, err := c.Push(ctx, client.Outgoing{Queue: "q", Partition: "a", Payload: 1}, client.Outgoing{Queue: "q", Partition: "b", Payload: 2})
	require.NoError(t, err)
	batch, err := c.Pop(ctx, client.PopOptions{Queue: "q", Group: "g", Batch: 20, Autopilot: true})
	require.NoError(t, err)
	require.Len(t, batch.Messages, 2)
	require.Equal(t, &client.PopLimits{Partitions: 20, Batch: 20}, batch.Autopilot)

	batch, err = c.Pop(ctx, client.PopOptions{Queue: "q", Group: "other"})
	require.NoError(t, err)
	require.Nil(t, batch.Autopilot)
	for _, options := range []client.PopOptions{
		{Queue: "q"}, {Namespace: "q", Group: "g"}, {Queue: "q", Group: "g", Partition: "a"}, {Queue: "q", Group: "g", Conflation: true},
	} {
		options.Autopilot = true
		_, err = c.Pop(ctx, options)
		require.ErrorIs(t, err, client.ErrInvalid)
	}
}

func TestALeaseEndsWithItsAck(t *testing.T) {
	t.Parallel()
	c, ctx := connect(t, harness.Shared(t)), t.Context()
	_, err := c.Push(ctx, client.Outgoing{Queue: t.Name(), Payload: 1})
	require.NoError(t, err)
	options := client.PopOptions{Queue: t.Name(), Group: "g", Wait: time.Minute}
	batch, err := c.Pop(ctx, options)
	require.NoError(t, err)
	m := batch.Messages[0]
	end, err := c.ExtendLease(ctx, m.LeaseID, time.Hour)
	require.NoError(t, err)
	require.WithinDuration(t, m.CreatedAt.Add(time.Hour), end, 5*time.Minute)

	_, err = c.Ack(ctx, m.Ack("done"))
	require.ErrorIs(t, err, client.ErrInvalid, "the broker would count an unknown status as a failure")
	results, err := c.Ack(ctx, m.Ack(client.AckCompleted))
	require.NoError(t, err)
	require.True(t, results[0].LeaseReleased)

	results, err = c.Ack(ctx, m.Ack(client.AckCompleted))
	require.ErrorIs(t, err, client.ErrLeaseLost)
	require.False(t, results[0].Success)
	_, err = c.ExtendLease(ctx, m.LeaseID, time.Hour)
	require.ErrorIs(t, err, client.ErrLeaseLost)
	options.Wait = 0
	batch, err = c.Pop(ctx, options)
	require.NoError(t, err)
	require.Empty(t, batch.Messages)
}

func TestBadMessagesAreRejected(t *testing.T) {
	t.Parallel()
	c := connect(t, harness.Shared(t))
	for want, message := range map[string]client.Outgoing{
		"no queue":           {},
		"valid UTF-8":        {Queue: t.Name(), Partition: "\xff"},
		"not valid JSON":     {Queue: t.Name(), Payload: json.RawMessage(`1},{"queue":"other","payload":2`)},
		"encode the payload": {Queue: t.Name(), Payload: func() {}},
		"HTTP 400":           {Queue: t.Name(), Headers: map[string]string{"": "x"}},
	} {
		_, err := c.Push(t.Context(), message)
		require.ErrorIs(t, err, client.ErrInvalid)
		require.ErrorContains(t, err, want)
	}
}
