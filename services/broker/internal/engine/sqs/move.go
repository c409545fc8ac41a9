package sqs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
	"github.com/queenmq/queen/services/broker/internal/limits/memory"
)

// maxMove limits the messages that are hidden for a move at once.
const maxMove = 100

// moveDeadLetters moves messages to the queue's dead-letter queue. After a failure they become visible again, and a later
// receive repeats the move.
func (q *queue) moveDeadLetters(ctx context.Context, hidden []store.SQSMessage) {
	switch err := q.move(ctx, hidden, nil); {
	case err == nil, errors.Is(err, errMaintenance):
	case errors.Is(err, errNoQueue): // they are delivered as usual
		q.release(ctx, hidden, 0)
	default:
		q.Logger.WarnContext(ctx, "messages could not be moved to the dead-letter queue; a later receive tries again",
			slog.String(logging.KeyTenant, q.Tenant.String()), slog.String(logging.KeyQueue, q.Name), logging.Err(err))
	}
}

// move moves hidden messages in their order, for a task or, if that is nil, as dead letters. It stops at the first error.
func (q *queue) move(ctx context.Context, hidden []store.SQSMessage, task *store.SQSTask) error {
	if q.Modes.PushMaintenance() {
		return errMaintenance
	}
	for len(hidden) > 0 {
		n, size := 0, int64(0)
		for ; n < len(hidden) && size < MaxMessageBytes; n++ {
			size += estimateSize(hidden[n])
		}
		if err := q.movePart(ctx, hidden[:n], size, task); err != nil {
			return err
		}
		hidden = hidden[n:]
	}
	return nil
}

func (q *queue) movePart(ctx context.Context, hidden []store.SQSMessage, size int64, task *store.SQSTask) error {
	held := q.Memory.Request()
	defer held.Release()
	if err := held.Grow(ctx, &held.Body, memory.Copies*size); err != nil {
		return err
	}
	messages, err := q.load(ctx, hidden)
	if err != nil {
		return err
	}
	var targets []string
	copies := map[string][]message{}
	for i := range messages {
		target, m, err := q.copyOf(&messages[i], task)
		if err != nil {
			return err
		}
		if copies[target] = append(copies[target], m); len(copies[target]) == 1 {
			targets = append(targets, target)
		}
	}
	for _, name := range targets {
		if err := q.withQueue(ctx, q.Tenant, name, func(target *queue) error { return q.transfer(ctx, target, copies[name], task) }); err != nil {
			return err
		}
	}
	return nil
}

// copyOf returns the queue to which a message moves, and what is stored there. A dead letter keeps its id, and a task makes a new message.
func (q *queue) copyOf(m *loaded, task *store.SQSTask) (target string, out message, err error) {
	out = message{Frame: m.frame, partition: q.groupOf(m), source: m.SQSHandle}
	sent := m.sentMillis()
	if q.FIFO {
		m.meta.DeduplicationID, sent = out.MessageID.String(), 0
	}
	if task == nil {
		target, m.meta.Source, m.meta.SentMillis = q.redrive.target, q.Name, sent
	} else {
		target, m.meta.Source, m.meta.SentMillis = cmp.Or(task.Destination, m.meta.Source), "", 0
		if out.MessageID, err = q.IDs.New(); err != nil {
			return "", out, fmt.Errorf("generate a message id: %w", err)
		}
	}
	if target == "" || isFIFO(target) != q.FIFO {
		return "", out, errNoSource
	}
	out.TransactionID = out.MessageID.String()
	out.Payload, out.Headers, err = m.encode()
	return target, out, err
}

// transfer stores copies in target and deletes their originals. It leaves out those that a purge, a seek or another move has taken.
func (q *queue) transfer(ctx context.Context, target *queue, copies []message, task *store.SQSTask) error {
	counter, taskID := q.metrics.deadLettered, (*uuid.UUID)(nil)
	if task != nil {
		counter, taskID = q.metrics.moved, &task.ID
	}
	for copies = target.place(copies); len(copies) > 0; {
		handles := make([]store.SQSHandle, len(copies))
		for i := range copies {
			handles[i] = copies[i].source
		}
		var taken []int
		err := q.inSlot(ctx, admission.Push, "move", func(ctx context.Context) error {
			return target.write(ctx, copies, func(segments store.SQSSegments) (stored bool, err error) {
				taken, err = q.Store.SQSMove(ctx, q.SQSQueue, target.SQSQueue, handles, segments, taskID)
				return taken == nil, err
			})
		})
		if err != nil {
			return err
		}
		if taken == nil {
			break
		}
		for _, position := range slices.Backward(slices.Sorted(slices.Values(taken))) {
			copies = slices.Delete(copies, position-1, position)
		}
	}
	counter.Add(int64(len(copies)))
	q.count(collector.Counts{AckSuccess: int64(len(copies))})
	return nil
}
