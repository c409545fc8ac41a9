package sdk

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestPauseCoversLaterPartitionsAndEndsAtItsTimeOnAnotherBroker(t *testing.T) {
	t.Parallel()
	brokers := harness.StartSetup(t, harness.Setup{Brokers: 2}).Each
	q := consumedOn(t, brokers[0])
	q.Configure(t, q.queue, `{}`)
	paused, err := connect(t, brokers[1]).Pause(t.Context(), q.scope(""), time.Now().Add(4*time.Second))
	require.NoError(t, err)
	require.NotEmpty(t, paused.Warning, "the group has not popped yet")
	handled := make(chan time.Time, 1)
	q.start(client.ConsumerConfig{}, func(context.Context, *client.Delivery[int], int) error {
		handled <- time.Now()
		return nil
	})
	q.fill(1, "later")
	fromHandler(t, q.otherGroup(q.queue))
	require.WithinRange(t, fromHandler(t, handled), paused.Until, paused.Until.Add(longtest.Pick(consumerTimeout, 100*time.Millisecond)))
}

func TestPausedMessagesFillTheQueue(t *testing.T) {
	t.Parallel()
	q := newConsumed(t, func(c *client.Config) { c.MaxAttempts = 1 })
	q.Configure(t, q.queue, `{"maxSize":3}`)
	q.ok(q.c.Pause(t.Context(), q.scope(""), time.Time{}))
	q.start(client.ConsumerConfig{}, completeAll)
	q.await("the queue is full", func() bool {
		_, err := q.c.Push(t.Context(), client.Outgoing{Queue: q.queue, Partition: "p", Payload: 0})
		return errors.Is(err, client.ErrQueueFull)
	})
	require.Empty(t, q.handled("p"))
}
