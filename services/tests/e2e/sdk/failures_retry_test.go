package sdk

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestEachMessageHasItsOwnAttemptsAndThreeRetries(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(3, "p")
	var attempts []int
	consumer := q.start(client.ConsumerConfig{}, func(_ context.Context, d *client.Delivery[int], call int) error {
		if attempts = append(attempts, d.Attempt); d.Value == 0 && call < 4 || d.Value == 1 {
			return errDown
		}
		return nil
	})
	q.awaitCommitted(2, "p")
	require.NoError(t, consumer.Stop(t.Context()))
	require.Equal(t, []int{0, 0, 0, 0, 1, 1, 1, 1, 2}, q.handled("p"))
	require.Equal(t, []int{1, 2, 3, 4, 1, 2, 3, 4, 1}, attempts)
	require.Len(t, q.deadLetters(), 1)
}

func TestTheConsumersBackoffReplacesTheQueuesDelayAndHoldsUpOnlyItsPartition(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.Configure(t, q.queue, `{"retryDelay":600000,"retryBackoff":2,"retryMaxDelay":1800000}`)
	q.fill(3, "bad")
	backoff := func(attempt int) time.Duration { return time.Duration(attempt-1) * 100 * time.Hour }
	q.start(client.ConsumerConfig{Backoff: backoff}, failOne(errDown))
	// A back-off of zero leaves the wait to the queue, and the third is cut to the limit.
	for i, want := range []time.Duration{10 * time.Minute, 100 * time.Hour, client.MaxRetryDelay} {
		stuck := q.awaitStuck("bad", "waiting", i+1)
		require.InEpsilon(t, want, stuck.Until.Sub(stuck.Since), 0.101)
		require.Equal(t, errDown.Error(), stuck.LastError)
		if i == 0 {
			require.Equal(t, []int{0, 1, 2}, nextValues(t, q.otherGroup(q.queue), 3))
			q.awaitNewPartition()
		}
		require.Len(t, q.handled("bad"), i+2)
		q.ok(q.c.Resume(t.Context(), q.scope("bad")))
	}
	q.awaitCommitted(2, "bad") // The last failure causes no wait.
	require.Equal(t, []int{0, 1, 1, 1, 1, 2}, q.handled("bad"))
}

func TestWaitsHaltsAndPausesHoldOnABrokerThatStartsLater(t *testing.T) {
	t.Parallel()
	q := consumedOn(t, harness.StartOne(t))
	q.Configure(t, q.queue, `{"retryLimit":0,"onExhausted":"halt"}`)
	q.fill(1, "waiting", "halted", "paused")
	q.ok(q.c.Pause(t.Context(), q.scope("paused"), time.Time{}))
	consumer := q.start(client.ConsumerConfig{}, func(_ context.Context, d *client.Delivery[int], _ int) error {
		return map[string]error{"waiting": client.RetryAfter(time.Hour, nil), "halted": errDown}[d.Partition]
	})
	q.awaitStuck("waiting", "waiting", 1)
	q.awaitStuck("halted", "halted", 1)
	require.NoError(t, consumer.Stop(t.Context()))
	q.Kill()
	q.Restart(t)
	clear(q.calls)
	q.start(client.ConsumerConfig{}, completeAll)
	q.awaitNewPartition()
	require.Len(t, q.stuck("", ""), 3)
	for _, partition := range []string{"waiting", "halted", "paused"} {
		require.Empty(t, q.handled(partition))
	}
}

func TestLateAckCannotPassAWaitingMessage(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(2, "bad")
	q.ok(q.c.Push(t.Context(), client.Outgoing{Queue: q.queue, Partition: "bad", TransactionID: "behind", Payload: 2}))
	lease := make(chan string, 2)
	q.start(client.ConsumerConfig{}, func(ctx context.Context, d *client.Delivery[int], call int) error {
		lease <- d.LeaseID
		return failOne(client.RetryAfter(time.Hour, nil))(ctx, d, call)
	})
	late := client.Ack{PartitionID: q.awaitStuck("bad", "waiting", 1).PartitionID, TransactionID: "behind", Group: consumerGroup}
	results, err := q.c.Ack(t.Context(), late)
	require.NoError(t, err)
	require.Equal(t, new(false), results[0].Applied)
	late.LeaseID = <-lease
	_, err = q.c.Ack(t.Context(), late)
	require.ErrorIs(t, err, client.ErrLeaseLost)
	require.EqualValues(t, 2, q.pending())
}

func TestADelayOfASecondApplies(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.ok(q.c.ConfigureQueue(t.Context(), q.queue, client.QueueOptions{RetryDelay: new(time.Second)}))
	q.fill(1, "p")
	calls := make(chan time.Time, 4)
	q.start(client.ConsumerConfig{}, func(context.Context, *client.Delivery[int], int) error {
		calls <- time.Now()
		return errDown
	})
	shortest, previous := time.Hour, fromHandler(t, calls)
	for range 3 {
		next := fromHandler(t, calls)
		shortest, previous = min(shortest, next.Sub(previous)), next
	}
	require.GreaterOrEqual(t, shortest, time.Second)
	require.Less(t, shortest, longtest.Pick(consumerTimeout, 1100*time.Millisecond))
}
