package sdk

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestConsumerClaimsManyPartitionsPerPopAndKeepsTheirOrder(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	partitions := numbered(200)
	q.fill(3, partitions...)
	leases := map[string]bool{}
	q.start(client.ConsumerConfig{}, func(_ context.Context, d *client.Delivery[int], _ int) error {
		q.mu.Lock()
		defer q.mu.Unlock()
		leases[d.LeaseID] = true
		return nil
	})
	q.awaitCommitted(2, partitions...)
	for _, partition := range partitions {
		require.Equal(t, []int{0, 1, 2}, q.handled(partition))
	}
	require.Less(t, len(leases), 50)
}

func TestSlowPartitionDelaysNeitherOthersNorTheirAcks(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(2, "slow", "fast")
	release := make(chan struct{})
	q.start(client.ConsumerConfig{Concurrency: 2}, func(ctx context.Context, d *client.Delivery[int], _ int) error {
		if d.Partition == "slow" {
			return untilClosed(ctx, release)
		}
		return nil
	})
	q.awaitCommitted(1, "fast")
	q.fill(2, "fast", "later")
	q.awaitCommitted(3, "fast")
	q.awaitCommitted(1, "later")
	require.Equal(t, []int{0}, q.handled("slow"))
	close(release)
	q.awaitCommitted(1, "slow")
}

func TestBusyPartitionsDoNotStarveANewOne(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.Configure(t, q.queue, `{"retryLimit":0,"retryDelay":600000,"maxDeliveries":1,"onExhausted":"halt"}`)
	busy := numbered(client.DefaultConsumerConcurrency)
	for _, partition := range busy {
		q.fill(deep, partition)
	}
	var fast atomic.Bool
	q.start(client.ConsumerConfig{Batch: deep}, slowUntil(&fast))
	for _, partition := range busy {
		q.await("every handler is busy", func() bool { return len(q.handled(partition)) > 0 })
	}
	q.awaitNewPartition()
	fast.Store(true)
	q.requireOnceInOrder(busy...)
}

func TestHandlersResultDecidesAboutItsMessageAlone(t *testing.T) {
	t.Parallel()
	reason := errors.New("no\x00luck")
	for name, tc := range map[string]struct {
		result     func() error
		failures   int
		handled    []int
		deadLetter string
	}{
		"an error is retried":      {func() error { return reason }, 1, []int{0, 1, 2, 2, 3}, ""},
		"errors use the retries":   {func() error { return reason }, 9, []int{0, 1, 2, 2, 3}, "no\uFFFDluck"},
		"a panic is an error":      {func() error { panic("bug") }, 9, []int{0, 1, 2, 2, 3}, "panic: bug"},
		"GiveUp skips the retries": {func() error { return client.GiveUp(reason) }, 9, []int{0, 1, 2, 3}, "no\uFFFDluck"},
		"RetryAfter uses no retry": {func() error { return client.RetryAfter(time.Millisecond, nil) }, 3, []int{0, 1, 2, 2, 2, 2, 3}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := newConsumed(t)
			q.Configure(t, q.queue, `{"retryLimit":1}`)
			q.fill(4, "p")
			q.start(client.ConsumerConfig{}, func(_ context.Context, d *client.Delivery[int], call int) error {
				if d.Value == 2 && call <= tc.failures {
					return tc.result()
				}
				return nil
			})
			q.awaitCommitted(3, "p")
			require.Equal(t, tc.handled, q.handled("p"))
			var reasons []string
			for _, dead := range q.DLQ(t, q.queue, "") {
				require.JSONEq(t, "2", string(dead.Data))
				reasons = append(reasons, dead.ErrorMessage)
			}
			require.Equal(t, tc.deadLetter, strings.Join(reasons, ","))
		})
	}
}

func TestRetryAfterMakesThePartitionWait(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(3, "p")
	q.start(client.ConsumerConfig{}, func(_ context.Context, d *client.Delivery[int], _ int) error {
		if d.Value == 1 {
			return client.RetryAfter(time.Hour, errors.New("rate limited"))
		}
		return nil
	})
	q.awaitCommitted(0, "p")
	// A slow consumer acknowledges the first message by itself.
	harness.Eventually(t, consumerTimeout, "the partition waits", func() bool {
		return harness.Value[bool](t, q.DB, `SELECT (retry_at > now() + interval '50 minutes' AND last_error = 'rate limited') IS TRUE
			FROM queen.log_consumers WHERE partition_id = $1`, q.DB.PartitionID(t, q.queue, "p"))
	})
	require.Equal(t, []int{0, 1}, q.handled("p"))
}

func TestPayloadThatDoesNotDecodeBecomesADeadLetter(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	for _, payload := range []any{0, "one", 2} {
		q.PushQueued(t, harness.Item{Queue: q.queue, Partition: "p", Payload: payload})
	}
	q.start(client.ConsumerConfig{}, completeAll)
	q.awaitCommitted(2, "p")
	require.Equal(t, []int{0, 2}, q.handled("p"))
	dead := q.DLQ(t, q.queue, "")
	require.Len(t, dead, 1)
	require.Contains(t, dead[0].ErrorMessage, "decode the payload")
	require.Zero(t, dead[0].RetryCount)
}

func TestConsumerRenewsRunningAndWaitingPartitions(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(1, "a", "b")
	begun, release := make(chan struct{}, 9), make(chan struct{})
	config := client.ConsumerConfig{Concurrency: 1, Partitions: 2, Lease: shortLease}
	q.start(config, func(ctx context.Context, _ *client.Delivery[int], _ int) error {
		begun <- struct{}{}
		return untilClosed(ctx, release)
	})
	fromHandler(t, begun)
	for _, partition := range []string{"a", "b"} {
		harness.Eventually(t, consumerTimeout, "renewals beyond the first lease", func() bool {
			cursor := q.DB.Cursor(t, q.queue, partition, consumerGroup)
			return cursor.ExpiresAt != nil && cursor.ExpiresAt.Sub(*cursor.AcquiredAt) > 2*config.Lease
		})
	}
	close(release)
	q.awaitCommitted(0, "a", "b")
	require.Equal(t, []int{0, 0}, append(q.handled("a"), q.handled("b")...))
}

func TestLostLeaseCancelsTheHandlerAndEndsItsBatch(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(2, "p")
	begun, cause := make(chan struct{}), make(chan error, 1)
	q.start(client.ConsumerConfig{Concurrency: 1, Lease: shortLease}, func(ctx context.Context, d *client.Delivery[int], call int) error {
		if d.Value == 0 && call == 1 {
			close(begun)
			cause <- untilClosed(ctx, nil)
		}
		return nil
	})
	fromHandler(t, begun)
	q.DB.ExpireLeases(t, q.queue)
	require.ErrorIs(t, fromHandler(t, cause), client.ErrLeaseLost)
	q.awaitCommitted(1, "p")
	require.Equal(t, []int{0, 0, 1}, q.handled("p"))
}

func TestStopFinishesHandlersAndHandsBackTheRest(t *testing.T) {
	t.Parallel()
	for name, cancel := range map[string]bool{"the handler finishes": false, "the handler is cancelled": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := newConsumed(t)
			q.Configure(t, q.queue, `{"retryLimit":0}`) // A failure would lose the message to the dead letters.
			q.fill(3, "a", "b")
			begun, release := make(chan string, 1), make(chan struct{})
			consumer := q.start(client.ConsumerConfig{Concurrency: 1, Partitions: 2}, func(ctx context.Context, d *client.Delivery[int], _ int) error {
				if d.Value == 0 {
					return nil
				}
				begun <- d.Partition
				return untilClosed(ctx, release)
			})
			running := fromHandler(t, begun)
			waiting := map[string]string{"a": "b", "b": "a"}[running]
			short, cancelShort := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancelShort()
			require.ErrorIs(t, consumer.Stop(short), context.DeadlineExceeded)

			left := []string{"2"}
			if cancel {
				left = []string{"1", "2"}
				require.NoError(t, consumer.StopAndCancel(t.Context()))
			} else {
				close(release)
				require.NoError(t, consumer.Stop(t.Context()))
			}
			require.Equal(t, left, q.PopPartition(t, q.queue, running, "consumerGroup="+consumerGroup).Payloads())
			require.Equal(t, []string{"0", "1", "2"}, q.PopPartition(t, q.queue, waiting, "consumerGroup="+consumerGroup).Payloads())
			require.Empty(t, q.handled(waiting))
		})
	}
}

func TestConsumerEndsWhenTheBrokerRejectsItsPop(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	consumer, err := client.NewConsumer(q.c, client.ConsumerConfig{Queue: q.queue, Group: strings.Repeat("g", 2000)},
		func(context.Context, *client.Delivery[int]) error { return nil })
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), consumerTimeout)
	defer cancel()
	var rejection *client.Error
	require.ErrorAs(t, consumer.Run(ctx), &rejection)
	require.Equal(t, http.StatusBadRequest, rejection.StatusCode)
}

func TestConsumerWithConflation(t *testing.T) {
	t.Parallel()
	t.Run("a new group gets the newest message", func(t *testing.T) {
		t.Parallel()
		q := newConsumed(t)
		q.fill(3, "p")
		q.start(client.ConsumerConfig{Conflation: true}, completeAll)
		q.awaitCommitted(2, "p")
		require.Equal(t, []int{2}, q.handled("p"))
	})
	t.Run("a group without conflation gets every message", func(t *testing.T) {
		t.Parallel()
		q := newConsumed(t)
		q.fill(3, "p")
		q.AckOK(t, consumerGroup, q.Pop(t, q.queue, "batch=1&consumerGroup="+consumerGroup).Acks("completed")...)
		q.start(client.ConsumerConfig{Conflation: true}, completeAll)
		q.awaitCommitted(2, "p")
		require.Equal(t, []int{1, 2}, q.handled("p"))
	})
}

func TestConsumerSelectsByLabelOrPartition(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.Post(t, "/api/v1/configure", fmt.Sprintf(`{"queue":%q,"namespace":%[1]q,"options":{}}`, q.queue))
	q.fill(2, "a", "b")
	one := q.start(client.ConsumerConfig{Partition: "a"}, completeAll)
	q.awaitCommitted(1, "a")
	require.NoError(t, one.Stop(t.Context()))
	require.Empty(t, q.handled("b"))

	var calls atomic.Int64
	runConsumer(t, q.c, client.ConsumerConfig{Namespace: q.queue, Group: consumerGroup}, func(_ context.Context, d *client.Delivery[int]) error {
		if d.Queue == q.queue {
			calls.Add(1)
		}
		return nil
	})
	q.awaitCommitted(1, "b")
	require.EqualValues(t, 2, calls.Load())
}
