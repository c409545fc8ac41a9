package sdk

import (
	"context"
	"crypto/rand"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	consumerGroup = "workers"
	// consumerTimeout limits every wait. It is below the default lease, so a test fails if a message
	// returns only because its lease expired.
	consumerTimeout = 45 * time.Second
	// shortLease is renewed after two seconds, which leaves four for a renewal that stalls.
	shortLease = 6 * time.Second
)

// consumed is a queue of numbers on the shared broker, with a record of what handlers were given.
type consumed struct {
	*harness.Broker
	t     *testing.T
	c     *client.Client
	queue string

	mu    sync.Mutex // protects calls
	calls map[string][]int
}

func newConsumed(t *testing.T, changes ...func(*client.Config)) *consumed {
	t.Helper()
	return consumedOn(t, harness.Shared(t), changes...)
}

func consumedOn(t *testing.T, b *harness.Broker, changes ...func(*client.Config)) *consumed {
	t.Helper()
	c := connect(t, b, append([]func(*client.Config){logTo(t)}, changes...)...)
	return &consumed{Broker: b, t: t, c: c, queue: "consumed-" + rand.Text(), calls: map[string][]int{}}
}

func logTo(t *testing.T) func(*client.Config) {
	return func(c *client.Config) { c.Logger = slog.New(slog.NewTextHandler(t.Output(), nil)) }
}

// fill pushes the numbers 0 to n-1 to each partition, in one request.
func (q *consumed) fill(n int, partitions ...string) {
	var items []harness.Item
	for _, partition := range partitions {
		for i := range n {
			items = append(items, harness.Item{Queue: q.queue, Partition: partition, Payload: i})
		}
	}
	q.PushQueued(q.t, items...)
}

// start runs a consumer of the queue until the test ends. The handler also gets the number of the
// call for its message, from 1.
func (q *consumed) start(config client.ConsumerConfig, handle func(context.Context, *client.Delivery[int], int) error) *client.Consumer {
	config.Queue, config.Group = q.queue, consumerGroup
	return runConsumer(q.t, q.c, config, func(ctx context.Context, d *client.Delivery[int]) error {
		q.mu.Lock()
		q.calls[d.Partition] = append(q.calls[d.Partition], d.Value)
		call := 0
		for _, value := range q.calls[d.Partition] {
			if value == d.Value {
				call++
			}
		}
		q.mu.Unlock()
		return handle(ctx, d, call)
	})
}

func completeAll(context.Context, *client.Delivery[int], int) error { return nil }

// handled returns the numbers that handlers were given in a partition.
func (q *consumed) handled(partition string) []int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.calls[partition])
}

// awaitCommitted waits until the group's cursors in the partitions have reached the offset.
func (q *consumed) awaitCommitted(offset int64, partitions ...string) {
	q.t.Helper()
	for _, partition := range partitions {
		harness.Eventually(q.t, consumerTimeout, "the cursor of "+partition, func() bool {
			cursor := q.DB.Cursor(q.t, q.queue, partition, consumerGroup)
			return cursor != nil && cursor.Committed == offset
		})
	}
}

// runConsumer runs a consumer until the test ends, and requires that it ends without an error.
func runConsumer[T any](t *testing.T, c *client.Client, config client.ConsumerConfig, handler client.Handler[T]) *client.Consumer {
	t.Helper()
	consumer, err := client.NewConsumer(c, config, handler)
	require.NoError(t, err)
	return runUntilTestEnds(t, consumer)
}

func runUntilTestEnds(t *testing.T, consumer *client.Consumer) *client.Consumer {
	ended := make(chan error, 1)
	go func() { ended <- consumer.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, fromHandler(t, ended)) })
	return consumer
}

// fromHandler returns the next value of a channel.
func fromHandler[T any](t *testing.T, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(consumerTimeout):
		require.FailNow(t, "the consumer did not get that far")
	}
	return value
}

// untilClosed blocks a handler until the channel is closed or its context ends.
func untilClosed(ctx context.Context, release <-chan struct{}) error {
	select {
	case <-release:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
