package system

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// ErrNoSQS reports a broker that ignores QUEEN_SQS_PORT, as those of earlier releases do.
var ErrNoSQS = errors.New("this build does not serve the SQS API")

// startSQS creates a queue of the SQS API, and calls prepare unless that is nil.
func startSQS(fifo bool, prepare func(sqsQueue, context.Context) error) startFunc {
	name, kind := queueName+"-sqs", ""
	if fifo {
		name, kind = name+".fifo", `,"FifoQueue":"true"`
	}
	return func(ctx context.Context, q *queenClient) (workload.Queue, error) {
		c := sqsClient{sqsQueue: sqsQueue{client: q, fifo: fifo}}
		err := c.call(ctx, "CreateQueue", fmt.Appendf(nil, `{"QueueName":%q,"Attributes":{"VisibilityTimeout":"%.0f"%s}}`, name, workload.Lease.Seconds(), kind))
		if errors.Is(err, syscall.ECONNREFUSED) {
			return nil, ErrNoSQS
		}
		c.url = gjson.Get(c.response.String(), "QueueUrl").Raw
		if err != nil || prepare == nil {
			return c.sqsQueue, err
		}
		if err := prepare(c.sqsQueue, ctx); err != nil {
			return nil, fmt.Errorf("fill the queue: %w", err)
		}
		return c.sqsQueue, q.vacuum(ctx)
	}
}

// addInFlight leaves Load.Stored messages in flight.
func (s sqsQueue) addInFlight(ctx context.Context) error {
	if err := s.fill(ctx, s.client.load.Partitions, s.client.load.Stored, ""); err != nil {
		return err
	}
	return s.take(ctx, s.client.load.Stored, false)
}

// addDelayed sends Load.Stored messages with the longest delay.
func (s sqsQueue) addDelayed(ctx context.Context) error {
	return s.fill(ctx, 0, s.client.load.Stored, `,"DelaySeconds":900`)
}

// addGroups sends one message through each group of the load. Load.Stored further groups get one
// message in flight and one behind it.
func (s sqsQueue) addGroups(ctx context.Context) error {
	l := s.client.load
	if err := s.fill(ctx, 0, l.Partitions, ""); err != nil {
		return err
	}
	if err := s.take(ctx, l.Partitions, true); err != nil {
		return err
	}
	if err := s.addInFlight(ctx); err != nil {
		return err
	}
	return s.fill(ctx, l.Partitions, l.Stored, "")
}

// fill sends n messages, which in a FIFO queue go to the n groups from firstGroup on.
func (s sqsQueue) fill(ctx context.Context, firstGroup, n int, members string) error {
	return s.inBatches(ctx, n, func(ctx context.Context, c *sqsClient, first, size int) error {
		return c.send(ctx, fillers(size), func(i int) int { return firstGroup + first + i }, members)
	})
}

// take receives n messages with the longest timeout, and deletes them if remove is set.
func (s sqsQueue) take(ctx context.Context, n int, remove bool) error {
	return s.inBatches(ctx, n, func(ctx context.Context, c *sqsClient, _, size int) error {
		for size > 0 {
			got, err := c.receive(ctx, size, `,"VisibilityTimeout":43200`)
			if err == nil && remove && len(got) > 0 {
				err = c.Ack(ctx)
			}
			if err != nil {
				return err
			}
			size -= len(got)
		}
		return nil
	})
}

// inBatches divides n messages into batches like those of the load, and calls do for several at once.
func (s sqsQueue) inBatches(ctx context.Context, n int, do func(ctx context.Context, c *sqsClient, first, size int) error) error {
	l := s.client.load
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(l.Producers)
	for first := 0; first < n; first += l.Batch {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, startTimeout)
			defer cancel()
			return do(ctx, &sqsClient{sqsQueue: s}, first, min(l.Batch, n-first))
		})
	}
	return group.Wait()
}
