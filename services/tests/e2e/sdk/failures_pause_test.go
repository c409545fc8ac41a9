package sdk

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/pkg/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// slowUntil returns a handler that needs longer for a batch of deep messages than any test waits, until fast is set.
func slowUntil(fast *atomic.Bool) func(context.Context, *client.Delivery[int], int) error {
	return func(context.Context, *client.Delivery[int], int) error {
		if !fast.Load() {
			time.Sleep(2 * consumerTimeout / deep)
		}
		return nil
	}
}

const deep = 200

// requireOnceInOrder waits for the partitions, which were filled with deep messages.
func (q *consumed) requireOnceInOrder(partitions ...string) {
	q.awaitCommitted(deep-1, partitions...)
	for _, partition := range partitions {
		require.Len(q.t, q.handled(partition), deep)
		require.IsIncreasing(q.t, q.handled(partition))
	}
}

func TestPauseStopsRunningBatchesWithoutUsingARetry(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		partition string
		running   int
	}{"the group": {"", 0}, "one partition of the pop": {"a", 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := newConsumed(t)
			q.Configure(t, q.queue, `{"retryLimit":0}`)
			q.fill(deep, "a", "b")
			var fast atomic.Bool
			q.start(client.ConsumerConfig{}, slowUntil(&fast))
			q.await("both batches run", func() bool { return len(q.handled("a")) > 0 && len(q.handled("b")) > 0 })
			q.ok(q.c.Pause(t.Context(), q.scope(tc.partition), time.Time{}))
			q.await("the batches are handed back", func() bool { return q.leased() == tc.running })
			require.Len(t, q.handled("a"), int(q.DB.Committed(t, q.queue, "a", consumerGroup))+1)

			fast.Store(true)
			q.ok(q.c.Resume(t.Context(), q.scope(tc.partition)))
			q.requireOnceInOrder("a", "b")
		})
	}
}

func TestSeekSkipAndPurgeCancelTheHandlerOfTheirPartitionOnly(t *testing.T) {
	t.Parallel()
	for name, act := range map[string]func(q *consumed){
		"seek":  func(q *consumed) { q.ok(q.c.Seek(q.t.Context(), q.scope("a"), client.ToEnd())) },
		"skip":  func(q *consumed) { q.ok(q.c.Skip(q.t.Context(), q.scope("a"), 0)) },
		"purge": func(q *consumed) { q.ok(q.c.Purge(q.t.Context(), q.queue, client.PurgeOptions{Partition: "a"})) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := newConsumed(t)
			q.fill(1, "a", "b")
			release, causes := make(chan struct{}), make(chan error, 9)
			// With such a lease, no renewal notices the change.
			q.start(client.ConsumerConfig{Lease: time.Hour}, func(ctx context.Context, _ *client.Delivery[int], _ int) error {
				causes <- untilClosed(ctx, release)
				return nil
			})
			q.await("both handlers run", func() bool { return len(q.handled("a"))+len(q.handled("b")) == 2 })
			act(q)
			require.ErrorIs(t, fromHandler(t, causes), client.ErrLeaseLost)
			close(release)
			require.NoError(t, fromHandler(t, causes))
			q.awaitCommitted(0, "b")
		})
	}
}

func TestSkipReachesTheMessageThatHangsInTheMiddleOfABatch(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(4, "p")
	q.start(client.ConsumerConfig{}, func(ctx context.Context, d *client.Delivery[int], _ int) error {
		if d.Value == 2 {
			return untilClosed(ctx, nil)
		}
		return nil
	})
	q.await("the handler hangs", func() bool { return len(q.handled("p")) == 3 })
	q.awaitCommitted(1, "p")
	q.ok(q.c.Skip(t.Context(), q.scope("p"), 2))
	q.awaitCommitted(3, "p")
	require.Equal(t, []int{0, 1, 2, 3}, q.handled("p"))
}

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

func TestPauseOutlastsSeeksAndPurgesButNotItsGroup(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(1, "p")
	q.start(client.ConsumerConfig{}, completeAll)
	q.awaitCommitted(0, "p")
	q.ok(q.c.Pause(t.Context(), q.scope("p"), time.Time{}))
	q.ok(q.c.Seek(t.Context(), q.scope(""), client.ToStart()))
	q.ok(q.c.Purge(t.Context(), q.queue, client.PurgeOptions{}))
	q.fill(2, "p")
	q.awaitNewPartition()
	require.Equal(t, []int{0}, q.handled("p"))

	q.ok(q.c.DeleteGroup(t.Context(), consumerGroup, client.DeleteGroupOptions{Queue: q.queue}))
	q.awaitCommitted(2, "p")
	require.Equal(t, []int{0, 0, 1}, q.handled("p"))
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
