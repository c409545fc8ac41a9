package sdk

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

func TestHandlerAcknowledgesInAQueenTransaction(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		own     map[int]client.AckStatus
		handled []int
	}{
		"every message":               {map[int]client.AckStatus{0: "completed", 1: "completed", 2: "completed"}, []int{0, 1, 2}},
		"the middle of the batch":     {map[int]client.AckStatus{1: "completed"}, []int{0, 1, 2}},
		"the end of the batch":        {map[int]client.AckStatus{2: "completed"}, []int{0, 1, 2}},
		"a dead letter in the middle": {map[int]client.AckStatus{1: "dlq"}, []int{0, 1, 2}},
		"an unprocessable message":    {map[int]client.AckStatus{1: client.AckUnprocessable}, []int{0, 1, 2}},
		"a retry at the start":        {map[int]client.AckStatus{0: "retry"}, []int{0, 0, 1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := newConsumed(t)
			q.fill(3, "p")
			out := q.queue + "-out"
			consumer := q.start(client.ConsumerConfig{}, func(ctx context.Context, d *client.Delivery[int], call int) (err error) {
				if status, ok := tc.own[d.Value]; ok && call == 1 {
					_, err = q.c.Commit(ctx, client.Transaction{Acks: []client.Ack{d.Ack(status)}, Pushes: []client.Outgoing{{Queue: out, Payload: d.Value}}})
				}
				return err
			})
			q.awaitCommitted(2, "p")
			require.NoError(t, consumer.Stop(t.Context()))
			require.Equal(t, tc.handled, q.handled("p"))
			require.Len(t, q.Pop(t, out, "wait=true").Messages, len(tc.own))
		})
	}
}

func TestHandlerIsNotCancelledByTheEndOfTheLeaseThatItReleased(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(1, "p")
	const lease = 3 * time.Second
	result := make(chan error, 9)
	q.start(client.ConsumerConfig{Lease: lease}, func(ctx context.Context, d *client.Delivery[int], _ int) error {
		if _, err := q.c.Commit(ctx, client.Transaction{Acks: []client.Ack{d.Ack(client.AckCompleted)}}); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			result <- fmt.Errorf("cancelled: %w", context.Cause(ctx))
		case <-time.After(lease): // A renewal finds the lease gone meanwhile.
			result <- nil
		}
		return nil
	})
	require.NoError(t, fromHandler(t, result))
}

// The handler may still be working on the rest of its batch, so that must not return at once.
func TestAbandonedBatchWaitsBehindItsOwnAck(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(3, "p")
	acked, release := make(chan error, 1), make(chan struct{})
	defer close(release)
	config := client.ConsumerConfig{Queue: q.queue, Group: consumerGroup, Lease: time.Hour}
	consumer, err := client.NewBatchConsumer(q.c, config, func(ctx context.Context, batch []*client.Delivery[int]) error {
		_, err := q.c.Commit(ctx, client.Transaction{Acks: []client.Ack{batch[0].Ack(client.AckCompleted)}})
		acked <- err
		<-release
		return nil
	})
	require.NoError(t, err)
	runUntilTestEnds(t, consumer)
	require.NoError(t, fromHandler(t, acked))
	ended, end := context.WithCancel(t.Context())
	end()
	require.ErrorIs(t, consumer.StopAndCancel(ended), context.Canceled)
	require.NoError(t, consumer.Stop(t.Context()))
	require.Zero(t, q.DB.Committed(t, q.queue, "p", consumerGroup))
	require.Nil(t, q.DB.Cursor(t, q.queue, "p", consumerGroup).Worker)
	require.Empty(t, q.PopPartition(t, q.queue, "p", "consumerGroup="+consumerGroup).Messages)
}
