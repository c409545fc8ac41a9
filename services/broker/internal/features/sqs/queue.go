package sqs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/store"
)

var (
	errNoQueue = QueueDoesNotExist.Errorf("The specified queue does not exist.")
	errChanged = ServiceUnavailable.Errorf("Other requests keep changing the queue. Try again.")
)

type queueKey struct {
	tenant uuid.UUID
	name   string
}

// queue serves the messages of one revision of an SQS queue.
type queue struct {
	*Service
	*StoredQueue // without attributes and tags, which can be large
	rules

	sends            *shared[[]message, []SendResult]
	receives         *shared[Claim, claim]
	deletes, changes *shared[[]receipt, []string]

	nextPartition atomic.Uint32
	scan          scanStart
	inFlight      inFlightLimit
}

func (s *Service) newQueue(stored StoredQueue) *queue {
	q := &queue{Service: s, StoredQueue: &stored, rules: rulesOf(stored.Attributes)}
	stored.Attributes, stored.Tags = nil, nil
	q.nextPartition.Store(rand.Uint32()) // so that brokers seldom meet in a partition
	q.sends = newShared(s, "sqs send", q.storeMessages, sendFits)
	q.receives = newShared(s, "sqs receive", q.claimMessages, receiveFits)
	q.deletes = newShared(s, "sqs delete", q.deleteMessages, nil)
	q.changes = newShared(s, "sqs change", q.changeMessages, nil)
	return q
}

// enter applies the entry rules to a call on a queue.
func enter(call *entry.Call, op *entry.Operation, name string) error {
	denied := call.Enter(op)
	switch {
	case name == "":
		return cmp.Or(denied, Missing("QueueUrl"))
	case !validQueueName(name):
		return cmp.Or(denied, errNoQueue)
	}
	call.Note(slog.String(logging.KeyQueue, name))
	return cmp.Or(denied, call.CheckQueues(name))
}

// read returns a queue from the database, or nil.
func (s *Service) read(ctx context.Context, tenant uuid.UUID, name string) (stored *StoredQueue, err error) {
	err = s.inSlot(ctx, "read queue", func(ctx context.Context) (err error) {
		stored, err = s.database().SQSQueue(ctx, tenant, name)
		return err
	})
	return stored, err
}

// find is like read for a queue that clients can use. It returns errNoQueue for any other.
func (s *Service) find(ctx context.Context, tenant uuid.UUID, name string) (*StoredQueue, error) {
	stored, err := s.read(ctx, tenant, name)
	if err == nil && (stored == nil || stored.Adopting) {
		s.queues.Remove(queueKey{tenant, name})
		return nil, errNoQueue
	}
	return stored, err
}

// open enters an operation and finds its queue.
func (s *Service) open(ctx context.Context, call *entry.Call, op *entry.Operation, name string) (*StoredQueue, error) {
	if err := enter(call, op, name); err != nil {
		return nil, err
	}
	return s.find(ctx, call.Tenant, name)
}

// reload returns the current revision of a queue, and caches it.
func (s *Service) reload(ctx context.Context, tenant uuid.UUID, name string) (*queue, error) {
	stored, err := s.find(ctx, tenant, name)
	if err != nil {
		return nil, err
	}
	key := queueKey{tenant, stored.Name}
	q, _ := s.queues.Get(key)
	if q == nil || q.Revision != stored.Revision {
		q = s.newQueue(*stored)
		s.queues.Add(key, q)
	}
	return q, nil
}

// withQueue calls use with the cached revision of a queue, and again with the current one if that was out of date.
func (s *Service) withQueue(ctx context.Context, tenant uuid.UUID, name string, use func(*queue) error) error {
	if q, ok := s.queues.Get(queueKey{tenant, name}); ok {
		if err := use(q); !changed(err) {
			return err
		}
	}
	return whileChanged(ctx, func() error {
		q, err := s.reload(ctx, tenant, name)
		if err != nil {
			return err
		}
		return use(q)
	})
}

// whileChanged repeats an attempt for as long as other requests change its queue first.
func whileChanged(ctx context.Context, attempt func() error) error {
	deadline := time.Now().Add(conflictTimeout + maxWaitSeconds*time.Second)
	for n := 0; ; n++ {
		if err := attempt(); !changed(err) {
			return err
		}
		if !dbcall.Pause(ctx, n, deadline) {
			return errChanged
		}
	}
}

func changed(err error) bool { return errors.Is(err, errChanged) || QueueChanged(err) }

// confirm returns an error if q is out of date. A rejection needs it, because it never reaches the database's own check.
func (q *queue) confirm(ctx context.Context) error {
	current, err := q.reload(ctx, q.Tenant, q.Name)
	if err == nil && current.Revision != q.Revision {
		return errChanged
	}
	return err
}

func (q *queue) count(n collector.Counts) { q.Counters.Add(collector.Queue(q.Tenant, q.Name), &n) }

// announceReady wakes the waiting receives of all brokers for messages that no push has brought.
func (q *queue) announceReady() { q.Announcer.CursorMoved(q.Tenant, q.Name, "", store.SQSGroup) }
