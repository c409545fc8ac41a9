package sqs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/logging"
)

// maxMove limits the messages that are hidden for a move at once.
const maxMove = 100

// The reasons for which a message cannot be moved, as a task reports them.
const (
	failureNoSource = "CouldNotDetermineMessageSource"
	failureNoTarget = "AWS.SimpleQueueService.NonExistentQueue"
	failureDamaged  = "A message is damaged. The broker's log names it."
)

// move takes hidden messages of a queue to other queues.
type move struct {
	*queue
	task    *StoredTask       // nil for dead letters
	targets map[string]*queue // by name; nil for one that does not exist
	// left holds the messages without a target and unreadable the damaged ones, each with those behind them in a FIFO group.
	left, unreadable []ClaimedMessage
	failure          string // the reason for the first of these
}

// moveDeadLetters moves messages to the queue's dead-letter queue. If that is gone, they are delivered as usual.
func (q *queue) moveDeadLetters(ctx context.Context, hidden []ClaimedMessage) {
	if err := (&move{queue: q}).run(ctx, hidden); err != nil && !errors.Is(err, errMaintenance) {
		q.Logger.WarnContext(ctx, "messages could not be moved to the dead-letter queue; a later receive tries again",
			slog.String(logging.KeyTenant, q.Tenant.String()), slog.String(logging.KeyQueue, q.Name), logging.Err(err))
	}
}

// run moves messages in their order, and shows those again that it must leave. After an error, the rest stay hidden until their timeout.
func (mv *move) run(ctx context.Context, hidden []ClaimedMessage) error {
	if mv.Modes.PushMaintenance() {
		return errMaintenance
	}
	mv.targets = map[string]*queue{}
	for len(hidden) > 0 {
		n, size := 0, int64(0)
		for ; n < len(hidden) && size < MaxMessageBytes; n++ {
			size += estimateSize(hidden[n])
		}
		if err := mv.part(ctx, hidden[:n], size); err != nil {
			return err
		}
		hidden = hidden[n:]
	}
	// A task does not take a released message again. Receives would, so damaged dead letters stay hidden.
	if mv.task != nil {
		mv.left = append(mv.left, mv.unreadable...)
	}
	mv.release(ctx, mv.left, 0)
	return nil
}

// part moves messages that are in memory together.
func (mv *move) part(ctx context.Context, hidden []ClaimedMessage, size int64) error {
	held := mv.Gate.Memory.Request()
	defer held.Release()
	if err := held.Grow(ctx, &held.Body, limits.Copies*size); err != nil {
		return err
	}
	messages, err := mv.load(ctx, hidden)
	if damaged(err) {
		mv.failure = cmp.Or(mv.failure, failureDamaged)
		for _, h := range hidden {
			if !slices.ContainsFunc(messages, func(m loaded) bool { return m.Handle == h.Handle }) {
				mv.unreadable = append(mv.unreadable, h)
			}
		}
	} else if err != nil {
		return err
	}
	copies := map[*queue][]message{}
	for _, m := range messages {
		target, err := mv.targetOf(ctx, &m)
		if err != nil {
			return err
		}
		if target == nil {
			mv.left = append(mv.left, m.ClaimedMessage)
			continue
		}
		copied, err := mv.copyOf(&m)
		if err != nil {
			return err
		}
		copies[target] = append(copies[target], copied)
	}
	for target := range copies {
		if err := mv.transfer(ctx, target, copies[target]); err != nil {
			return err
		}
	}
	return nil
}

// targetOf returns the queue to which a message moves, or nil if it must stay.
func (mv *move) targetOf(ctx context.Context, m *loaded) (target *queue, err error) {
	name := mv.redrive.target
	if mv.task != nil {
		name = cmp.Or(mv.task.Destination, m.meta.Source)
	}
	target, known := mv.targets[name]
	precedes := func(other ClaimedMessage) bool {
		return other.PartitionID == m.PartitionID && other.Offset < m.Offset
	}
	switch {
	case mv.FIFO && (slices.ContainsFunc(mv.left, precedes) || slices.ContainsFunc(mv.unreadable, precedes)):
		return nil, nil
	case name == "" || isFIFO(name) != mv.FIFO:
		mv.failure = cmp.Or(mv.failure, failureNoSource)
	case !known:
		if target, err = mv.reload(ctx, mv.Tenant, name); errors.Is(err, errNoQueue) {
			mv.failure, err = cmp.Or(mv.failure, failureNoTarget), nil
		}
		mv.targets[name] = target
	}
	return target, err
}

// copyOf returns what is stored in the target. A dead letter keeps its id, and a task makes a new message.
func (mv *move) copyOf(m *loaded) (out message, err error) {
	out = message{Frame: m.frame, partition: mv.groupOf(m), source: m.Handle, secret: m.secret}
	m.meta.Source, m.meta.SentMillis = mv.Name, m.sentMillis()
	if mv.FIFO {
		m.meta.DeduplicationID, m.meta.SentMillis = out.MessageID.String(), 0
	}
	if mv.task != nil {
		m.meta.Source, m.meta.SentMillis = "", 0
		if out.MessageID, err = mv.IDs.New(); err != nil {
			return out, fmt.Errorf("generate a message id: %w", err)
		}
	}
	out.TransactionID = out.MessageID.String()
	out.Payload, out.Headers, err = m.encode()
	return out, err
}

// transfer stores copies in target and deletes their originals. It leaves out those that were deleted or received meanwhile.
func (mv *move) transfer(ctx context.Context, target *queue, copies []message) error {
	counter, taskID := mv.metrics.deadLettered, (*uuid.UUID)(nil)
	if mv.task != nil {
		counter, taskID = mv.metrics.moved, &mv.task.ID
	}
	for copies = target.place(copies); len(copies) > 0; {
		handles := make([]Handle, len(copies))
		for i := range copies {
			handles[i] = copies[i].source
		}
		var taken []int
		err := mv.inSlot(ctx, "move", func(ctx context.Context) error {
			return target.write(ctx, copies, func(segments Segments) (stored bool, err error) {
				taken, err = mv.database().SQSMove(ctx, mv.StoredQueue, target.StoredQueue, handles, segments, taskID)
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
	mv.count(collector.Counts{AckSuccess: int64(len(copies))})
	return nil
}
