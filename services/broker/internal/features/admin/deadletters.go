package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// purgeRows is how many dead letters are deleted in one transaction.
const purgeRows = 5000

// DeadLetters is the part of the store that finds and deletes dead letters.
type DeadLetters interface {
	DLQCount(ctx context.Context, filter store.DLQFilter) (int64, error)
	DLQLetter(ctx context.Context, tenant, id uuid.UUID) (store.Letter, bool, error)
	DLQNewest(ctx context.Context, tenant, partition uuid.UUID, txn string) (store.Letter, bool, error)
	DLQDelete(ctx context.Context, tenant, partition uuid.UUID, txn string) (int64, error)
	DLQDeleteByID(ctx context.Context, tenant, id uuid.UUID) (int64, error)
	DLQPurge(ctx context.Context, filter store.DLQFilter, rows int) (int64, error)
}

// PurgeDeadLetters deletes the matching dead letters of one of the caller's queues and returns their
// number. A dry run only counts them.
func (s *Service) PurgeDeadLetters(ctx context.Context, call *entry.Call, f store.DLQFilter, dryRun bool) (deleted int64, err error) {
	if err := enterFilter(call, entry.Purge, &f); err != nil {
		return 0, err
	}
	if dryRun {
		ctx, cancel := context.WithTimeout(ctx, entry.ReadTimeout)
		defer cancel()
		return entry.InSlot(ctx, s.deps.Slots, "dlq count", func(ctx context.Context) (int64, error) { return s.deps.DeadLetters.DLQCount(ctx, f) })
	}
	for n := int64(purgeRows); n >= purgeRows && err == nil; deleted += n {
		n, err = entry.InSlot(ctx, s.deps.Slots, "dlq purge", func(ctx context.Context) (int64, error) { return s.deps.DeadLetters.DLQPurge(ctx, f, purgeRows) })
	}
	return deleted, err
}

// enterFilter is like enter for a filter, which must name a queue. It sets the filter's tenant.
func enterFilter(call *entry.Call, op *entry.Operation, f *store.DLQFilter) error {
	f.Scope = call.Scope()
	_, err := enter(call, op, Scope{Queue: f.Queue, Group: f.ConsumerGroup, Partition: f.Partition})
	if err == nil && f.Queue == "" {
		return wire.Invalid("queue: a name is needed")
	}
	return err
}

// DeleteDeadLetter deletes one dead letter, and returns 0 if the caller has none with this id.
func (s *Service) DeleteDeadLetter(ctx context.Context, call *entry.Call, id string) (int64, error) {
	if err := call.Enter(entry.DeleteItem); err != nil {
		return 0, err
	}
	parsed, err := uuid.Parse(id)
	if err != nil {
		return 0, wire.Invalid("id: the id of a dead letter is a UUID")
	}
	if err := call.CheckIDs(ctx, parsed); err != nil {
		return 0, err
	}
	return entry.InSlot(ctx, s.deps.Slots, "dlq delete", func(ctx context.Context) (int64, error) {
		return s.deps.DeadLetters.DLQDeleteByID(ctx, call.Tenant, parsed)
	})
}

// DeleteDeadLetters deletes the dead letters of one message, or returns ErrNoDeadLetter.
func (s *Service) DeleteDeadLetters(ctx context.Context, call *entry.Call, partitionID, txn string) error {
	if err := cmp.Or(call.Enter(entry.DeleteItem), wire.CheckName(wire.KindTransactionID, txn)); err != nil {
		return err
	}
	partition, err := uuid.Parse(partitionID)
	if err != nil {
		return ErrNoDeadLetter
	}
	n, err := entry.InSlot(ctx, s.deps.Slots, "dlq delete", func(ctx context.Context) (int64, error) {
		return s.deps.DeadLetters.DLQDelete(ctx, call.Tenant, partition, txn)
	})
	if err == nil && n == 0 {
		return ErrNoDeadLetter
	}
	return err
}

// Mover moves dead letters back into partitions.
type Mover interface {
	Move(ctx context.Context, m settle.Move) (settle.Moved, error)
	Redrive(ctx context.Context, r settle.Redrive) (settle.Redriven, error)
}

// Replayed describes a dead letter, its destination and the new message.
type Replayed struct {
	settle.Move
	settle.Moved
}

// MoveError is a failure to replay a dead letter that was found.
type MoveError struct {
	Err error
	// Unknown is true if the replay may have committed.
	Unknown bool
}

func (e *MoveError) Error() string { return e.Err.Error() }
func (e *MoveError) Unwrap() error { return e.Err }

// Destination says who receives a replay.
type Destination struct {
	Queue, Partition string // "" for that of the dead letter
	OnlyGroup        *bool  // nil if the request does not say
}

// Replay moves the dead letter with the given id into a partition, by default its own.
func (s *Service) Replay(ctx context.Context, call *entry.Call, id string, to Destination) (Replayed, error) {
	if err := cmp.Or(call.Enter(entry.Replay), entry.CheckNames(to.Queue, to.Partition, "")); err != nil {
		return Replayed{}, err
	}
	return s.replay(ctx, call, id, to, func(ctx context.Context, id uuid.UUID) (store.Letter, bool, error) {
		return s.deps.DeadLetters.DLQLetter(ctx, call.Tenant, id)
	})
}

// Retry moves the newest dead letter of a message back into its partition.
func (s *Service) Retry(ctx context.Context, call *entry.Call, partitionID, txn string, onlyGroup *bool) (Replayed, error) {
	if err := cmp.Or(call.Enter(entry.Replay), wire.CheckName(wire.KindTransactionID, txn)); err != nil {
		return Replayed{}, err
	}
	return s.replay(ctx, call, partitionID, Destination{OnlyGroup: onlyGroup}, func(ctx context.Context, partition uuid.UUID) (store.Letter, bool, error) {
		return s.deps.DeadLetters.DLQNewest(ctx, call.Tenant, partition, txn)
	})
}

// replay moves the dead letter that find returns for an id.
func (s *Service) replay(
	ctx context.Context, call *entry.Call, sent string, to Destination, find func(context.Context, uuid.UUID) (store.Letter, bool, error),
) (out Replayed, err error) {
	if s.deps.Modes.PushMaintenance() {
		return out, ErrMaintenance
	}
	id, err := uuid.Parse(sent)
	if err != nil {
		return out, ErrNoDeadLetter
	}
	if err := call.CheckIDs(ctx, id); err != nil {
		return out, err
	}
	if err := call.Response.BeginRendering(ctx, entry.Replay.Name, limits.Bulky); err != nil { // it loads a whole dead letter
		return out, err
	}
	found, err := entry.InSlot(ctx, s.deps.Slots, "dlq lookup", func(ctx context.Context) (found bool, err error) {
		out.Letter, found, err = find(ctx, id)
		return found, err
	})
	switch {
	case err != nil || !found:
		return out, cmp.Or(err, ErrNoDeadLetter)
	case out.Letter.Group == store.TimerGroup:
		return out, wire.Invalid("a dead letter of a timer is not replayed: schedule the timer again, and delete the letter")
	}
	out.Tenant, out.ProducerSub = call.Tenant, call.Subject
	out.Queue, out.Partition = cmp.Or(to.Queue, out.Letter.Queue), out.Letter.Partition
	if to.Partition != "" {
		out.Partition = wire.StoredName(to.Partition, !wire.Unordered(out.Letter.Partition))
	}
	if err := call.CheckQueues(out.Queue); err != nil {
		return out, err
	}
	out.OnlyGroup = to.OnlyGroup
	out.Moved, err = entry.InSlot(ctx, s.deps.Slots, "dlq replay", func(ctx context.Context) (settle.Moved, error) { return s.deps.Mover.Move(ctx, out.Move) })
	switch failed, called := errors.AsType[*dbcall.CallError](err); {
	case errors.Is(err, settle.ErrGroupDeleted):
		return out, &entry.Error{Kind: entry.KindConflict, Code: "group_deleted", Text: fmt.Sprintf(
			"nothing was replayed, because the group %q does not read the queue %q; start its consumer, or replay to all groups with onlyGroup: false", out.Letter.Group, out.Queue)}
	case err != nil:
		return out, &MoveError{Err: err, Unknown: called && sqlcall.Ambiguous(failed.Unwrap())}
	case out.Result == store.ReplayGone: // another call removed it first
		return out, ErrNoDeadLetter
	}
	return out, nil
}

// Redrive replays the dead letters that match a filter. Push maintenance ends it before its next step.
func (s *Service) Redrive(ctx context.Context, call *entry.Call, req Redrive) (settle.Redriven, error) {
	f := store.RedriveFilter{ToQueue: cmp.Or(req.ToQueue, req.Queue), DLQFilter: store.DLQFilter{
		Queue: req.Queue, ConsumerGroup: req.ConsumerGroup, Partition: req.Partition, From: req.From, To: req.To,
		ErrorContains: req.ErrorContains, Cause: req.Cause,
	}}
	if err := cmp.Or(enterFilter(call, entry.Replay, &f.DLQFilter), wire.CheckName(wire.KindQueue, f.ToQueue), call.CheckQueues(f.ToQueue)); err != nil {
		return settle.Redriven{}, err
	}
	out, err := s.deps.Mover.Redrive(ctx, settle.Redrive{
		Filter: f, ProducerSub: call.Subject, Limit: min(cmp.Or(req.Limit, RedriveLimitDefault), RedriveLimitMax), DryRun: req.DryRun,
		OnlyGroup: req.OnlyGroup,
		Step: func(ctx context.Context, step func(context.Context) error) error {
			if !req.DryRun && s.deps.Modes.PushMaintenance() {
				return ErrMaintenance
			}
			_, err := entry.InSlot(ctx, s.deps.Slots, "dlq redrive", func(ctx context.Context) (any, error) { return nil, step(ctx) })
			return err
		},
	})
	if errors.Is(err, settle.ErrNoQueue) {
		return out, entry.ErrNoQueue
	}
	return out, err
}
