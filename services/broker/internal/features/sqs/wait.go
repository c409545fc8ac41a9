package sqs

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/wakeup"
)

const (
	// pollEvery is how late a waiting receive can notice that a delay or a visibility timeout has ended.
	pollEvery = 250 * time.Millisecond
	// waitWeight is how many parked pops a waiting receive counts as. Unlike them, it keeps its goroutines and buffers.
	waitWeight = 4
)

// waitingQueues holds the queues that the poll must check.
type waitingQueues struct {
	mu       sync.Mutex // protects receives
	receives map[*queue]int
}

func (w *waitingQueues) add(q *queue, n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.receives[q] += n; w.receives[q] == 0 {
		delete(w.receives, q)
	}
}

func (w *waitingQueues) topics() map[uuid.UUID]signal.Topic {
	w.mu.Lock()
	defer w.mu.Unlock()
	topics := make(map[uuid.UUID]signal.Topic, len(w.receives))
	for q := range w.receives {
		topics[q.ID] = q.topic()
	}
	return topics
}

func (q *queue) topic() signal.Topic {
	return signal.Topic{Tenant: q.Tenant, Queue: q.Name, Class: store.SQSGroup}
}

// Poll returns the poll for waiting receives, for signal.RunPolls.
func (s *Service) Poll() signal.Poll {
	return signal.Poll{Name: "SQS receives", Every: pollEvery, Run: s.poll}
}

// poll wakes a receive of each queue that has a visible message.
func (s *Service) poll(ctx context.Context) error {
	topics := s.waiting.topics()
	if len(topics) == 0 {
		return nil
	}
	ready, err := s.Store.SQSReady(ctx, slices.Collect(maps.Keys(topics)))
	for _, id := range ready {
		s.Hub.Found(topics[id])
	}
	return err
}

// await claims messages, and waits for some until the deadline. It checks once more then, for a timeout that has ended since the last poll.
func (q *queue) await(ctx context.Context, ask store.SQSRequest, deadline time.Time) ([]store.SQSMessage, error) {
	woken := make(chan struct{}, 1)
	waiter := q.Hub.Register(q.topic(), signal.SleeperFunc(func() { wakeup.Send(woken) }))
	defer waiter.Close()
	for {
		last := !time.Now().Before(deadline)
		c, err := q.take(ctx, ask)
		if len(c.messages) > 0 {
			if waiter.Served(); c.more {
				waiter.Pass()
			}
		}
		if err != nil || len(c.messages) > 0 || last || q.closed() {
			return c.messages, err
		}
		if !waiter.Rest() {
			if err := q.sleep(ctx, woken, deadline); err != nil || q.closed() {
				return nil, err
			}
		}
	}
}

func (q *queue) sleep(ctx context.Context, woken <-chan struct{}, deadline time.Time) error {
	if !q.Pops.CountAsParked(waitWeight) {
		return limits.ErrOverloaded
	}
	defer q.Pops.UncountAsParked(waitWeight)
	key := collector.Queue(q.Tenant, q.Name)
	defer q.Counters.Unpark(key, q.Counters.Park(key))
	q.metrics.waiting.Add(ctx, 1)
	defer q.metrics.waiting.Add(ctx, -1)
	q.waiting.add(q, 1)
	defer q.waiting.add(q, -1)
	sleep(ctx, woken, time.Until(deadline))
	return ctx.Err()
}

// closed reports whether the broker is stopping.
func (s *Service) closed() bool {
	select {
	case <-s.Hub.Done():
		return true
	default:
		return false
	}
}

func sleep(ctx context.Context, woken <-chan struct{}, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-woken:
	case <-time.After(d):
	}
}
