package system

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// sdkQueue is the SDK's producer and consumer. The load must have one consumer, which records the
// messages in the order in which the handlers passed them on.
type sdkQueue struct {
	deliveries[[]byte]
	queen    *queenClient
	producer *client.Producer
}

// startSDK runs the load through the Go SDK with its default settings.
func startSDK(ctx context.Context, q *queenClient) (workload.Queue, error) {
	c, err := client.New(client.Config{URLs: q.urls})
	if err != nil {
		return nil, err
	}
	s := &sdkQueue{queen: q, deliveries: payloadDeliveries(q.load)}
	consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: queueName, Group: groupName}, s.handle)
	if err != nil {
		return nil, err
	}
	if s.producer, err = c.NewProducer(client.ProducerConfig{}); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var consuming sync.WaitGroup
	consuming.Go(func() { _ = consumer.Run(ctx) }) // if it ends early, the run reports lost messages
	q.onStop(func() {
		cancel()
		_ = s.producer.Close(ctx)
		consuming.Wait()
		c.Close()
	})
	return s, nil
}

func (s *sdkQueue) handle(ctx context.Context, d *client.Delivery[json.RawMessage]) error {
	select {
	case s.in <- d.Value:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *sdkQueue) Producer(context.Context, int) (workload.Producer, error) { return s, nil }
func (s *sdkQueue) Consumer(context.Context, int) (workload.Consumer, error) { return s, nil }

// Ack has nothing to do, because the SDK acknowledges a message when its handler returns.
func (s *sdkQueue) Ack(context.Context) error { return nil }

func (s *sdkQueue) Push(ctx context.Context, partition int, payloads [][]byte) (err error) {
	results := make(chan error, len(payloads))
	done := func(result client.PushResult, err error) {
		if err == nil && result.Status != client.Queued {
			err = fmt.Errorf("a message has the status %s", result.Status)
		}
		results <- err
	}
	for i, payload := range payloads {
		m := client.Outgoing{Queue: queueName, Partition: partitionName(s.queen.partitionOf(partition, i)), Payload: json.RawMessage(payload)}
		if err := s.producer.Produce(ctx, m, done); err != nil {
			results <- err
		}
	}
	for range payloads {
		select {
		case result := <-results:
			err = cmp.Or(err, result)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}
