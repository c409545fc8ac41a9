package admin

import (
	"context"
	"encoding/json"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/wire"
)

// Groups is the part of the store that changes consumer groups.
type Groups interface {
	Subscribe(ctx context.Context, tenant uuid.UUID, group string, at time.Time) (json.RawMessage, error)
	GroupQueues(ctx context.Context, tenant uuid.UUID, group string) ([]string, error)
	DeleteGroupLabels(ctx context.Context, tenant uuid.UUID, group string, metadata bool) (GroupStep, error)
	DeleteGroupStep(ctx context.Context, tenant uuid.UUID, queue, group string, metadata bool, step GroupStep) (GroupStep, error)

	PreviewSeek(ctx context.Context, tenant uuid.UUID, queue string, partition *string, group string, to SeekTo) (json.RawMessage, error)
	SeekStep(ctx context.Context, tenant uuid.UUID, queue, group string, to SeekTo, step GroupStep) (GroupStep, error)
	SeekPartition(ctx context.Context, tenant uuid.UUID, queue, partition, group string, to SeekTo) (json.RawMessage, error)

	Pause(ctx context.Context, at TenantScope, until time.Time) (json.RawMessage, error)
	ResumePartition(ctx context.Context, at TenantScope) (json.RawMessage, error)
	ResumeStep(ctx context.Context, at TenantScope, step GroupStep) (GroupStep, error)
}

// Subscribe changes the time from which a group reads, in all of its queues.
func (s *Service) Subscribe(ctx context.Context, call *entry.Call, group string, from time.Time) (json.RawMessage, error) {
	if _, err := enterGroup(call, entry.ControlGroup, Scope{Group: group}); err != nil {
		return nil, err
	}
	if err := call.CheckConsumer(ctx, group); err != nil {
		return nil, err
	}
	return s.deps.Slots.Run(ctx, "subscription update", entry.ErrProcedure, func(ctx context.Context) (json.RawMessage, error) {
		return s.deps.Groups.Subscribe(ctx, call.Tenant, group, from)
	})
}

const deleteVerb = "consumer group delete"

// DeleteGroup removes the cursors of a group from all queues and, if metadata is set, its subscriptions.
func (s *Service) DeleteGroup(ctx context.Context, call *entry.Call, group string, metadata bool) (json.RawMessage, error) {
	at, err := enterGroup(call, entry.Delete, Scope{Group: group})
	if err != nil {
		return nil, err
	}
	var step GroupStep
	queues, err := entry.InSlot(ctx, s.deps.Slots, deleteVerb, func(ctx context.Context) (_ []string, err error) {
		// The namespace and task subscriptions go first, so that they cannot add the group to further queues.
		if step, err = s.deps.Groups.DeleteGroupLabels(ctx, at.Tenant, group, metadata); err != nil {
			return nil, err
		}
		return s.deps.Groups.GroupQueues(ctx, at.Tenant, group)
	})
	for i := 0; i < len(queues) && err == nil; i++ {
		at.Queue = queues[i]
		step, err = s.deleteFromQueue(ctx, at, metadata, step)
	}
	return step.Answer, err
}

// DeleteGroupOfQueue is like DeleteGroup for one queue.
func (s *Service) DeleteGroupOfQueue(ctx context.Context, call *entry.Call, queue, group string, metadata bool) (json.RawMessage, error) {
	at, err := enterGroup(call, entry.Delete, Scope{Queue: queue, Group: group})
	if err != nil {
		return nil, err
	}
	step, err := s.deleteFromQueue(ctx, at, metadata, GroupStep{})
	return step.Answer, err
}

func (s *Service) deleteFromQueue(ctx context.Context, at TenantScope, metadata bool, step GroupStep) (GroupStep, error) {
	defer s.deleted(ctx, at.Tenant, at.Queue, at.Group)
	defer s.deps.GroupListener.GroupDeleted(at.Tenant, at.Queue, at.Group) // after an error as well: earlier steps have removed cursors
	return s.inSteps(ctx, deleteVerb, step, func(ctx context.Context, step GroupStep) (GroupStep, error) {
		return s.deps.Groups.DeleteGroupStep(ctx, at.Tenant, at.Queue, at.Group, metadata, step)
	})
}

// rescanTimeout limits the rescan of a queue after its cursors have changed.
const rescanTimeout = 10 * time.Second

// Changed is the outcome of a seek, a pause or a resume.
type Changed struct {
	Result json.RawMessage
	// Late is true if this broker's hot list could not be updated, so that pops may notice the change late.
	Late bool
}

// SeekQueue moves all cursors of a group in a queue.
func (s *Service) SeekQueue(ctx context.Context, call *entry.Call, queue, group string, seek Seek) (Changed, error) {
	at, to, err := enterSeek(call, Scope{Queue: queue, Group: group}, seek, true)
	if err != nil {
		return Changed{}, err
	}
	return s.changeInSteps(ctx, "seek", at, func(ctx context.Context, step GroupStep) (GroupStep, error) {
		return s.deps.Groups.SeekStep(ctx, at.Tenant, queue, group, to, step)
	})
}

// SeekPartition moves the cursor of a group in one partition.
func (s *Service) SeekPartition(ctx context.Context, call *entry.Call, scope Scope, seek Seek) (Changed, error) {
	at, to, err := enterSeek(call, scope, seek, false)
	if err != nil {
		return Changed{}, err
	}
	return s.change(ctx, "seek", at, func(ctx context.Context) (json.RawMessage, error) {
		return s.deps.Groups.SeekPartition(ctx, at.Tenant, at.Queue, at.Partition, at.Group, to)
	})
}

// PreviewSeek returns what a seek would do, in the whole queue if the scope has no partition.
func (s *Service) PreviewSeek(ctx context.Context, call *entry.Call, scope Scope, seek Seek) (json.RawMessage, error) {
	at, to, err := enterSeek(call, scope, seek, scope.Partition == "")
	if err != nil {
		return nil, err
	}
	var partition *string
	if at.Partition != "" {
		partition = &at.Partition
	}
	return s.deps.Slots.Read(ctx, "seek preview", entry.ErrNotFound, func(ctx context.Context) (json.RawMessage, error) {
		return s.deps.Groups.PreviewSeek(ctx, at.Tenant, at.Queue, partition, at.Group, to)
	})
}

// enterSeek also validates the target, and converts it to the store's form.
func enterSeek(call *entry.Call, scope Scope, seek Seek, wholeQueue bool) (at TenantScope, to SeekTo, err error) {
	at, err = enterGroup(call, entry.ControlGroup, scope)
	instant, isTime := wire.ParseTime(seek.Timestamp, time.Now())
	byTime, byOffset := seek.ToEnd || seek.Timestamp != "", seek.Offset != nil
	switch {
	case err != nil:
		return at, to, err
	case byOffset && wholeQueue:
		return at, to, wire.Invalid("an offset belongs to one partition: send it to .../partitions/{partition}/seek; " +
			"a seek in a whole queue takes toEnd, toStart or timestamp")
	case byTime && seek.ToStart, byOffset && (byTime || seek.ToStart || *seek.Offset < 0), seek.Timestamp != "" && !isTime:
		return at, to, wire.Invalid(SeekTargets)
	case seek.ToEnd:
		return at, SeekTo{End: true}, nil
	}
	at.Partition = wire.StoredName(at.Partition, !seek.Unordered)
	return at, SeekTo{At: instant, Start: seek.ToStart, Offset: seek.Offset}, seek.Check()
}

// Pause stops deliveries to a group until the given time or, if that is zero, until Resume. It is
// announced too, because it may end earlier than the pause that it replaces.
func (s *Service) Pause(ctx context.Context, call *entry.Call, scope Scope, until time.Time) (Changed, error) {
	at, err := enterGroup(call, entry.ControlGroup, scope)
	switch {
	case err != nil:
		return Changed{}, err
	case !call.Parsed && !until.IsZero() && time.Until(until) <= 0:
		return Changed{}, wire.Invalid("until: must be in the future")
	}
	return s.change(ctx, "pause", at, func(ctx context.Context) (json.RawMessage, error) { return s.deps.Groups.Pause(ctx, at, until) })
}

// Resume ends the pause and the halts of a group and, with waiting, its retry delays. In one partition, it always ends all three.
func (s *Service) Resume(ctx context.Context, call *entry.Call, scope Scope, waiting bool) (Changed, error) {
	at, err := enterGroup(call, entry.ControlGroup, scope)
	switch {
	case err != nil:
		return Changed{}, err
	case at.Partition != "":
		return s.change(ctx, "resume", at, func(ctx context.Context) (json.RawMessage, error) { return s.deps.Groups.ResumePartition(ctx, at) })
	}
	var ended int64
	if waiting {
		if ended, err = s.endWaits(ctx, at); err != nil {
			return Changed{}, err
		}
	}
	changed, err := s.changeInSteps(ctx, "resume", at, func(ctx context.Context, step GroupStep) (GroupStep, error) {
		return s.deps.Groups.ResumeStep(ctx, at, step)
	})
	if err == nil && waiting {
		changed.Result, err = withWaitsEnded(changed.Result, ended)
	}
	return changed, err
}

// Skip dead-letters the message at the head of a partition, as Heads.Skip describes.
func (s *Service) Skip(ctx context.Context, call *entry.Call, scope Scope, skip Skip) (Skipped, error) {
	at, err := enterGroup(call, entry.ControlGroup, scope)
	if err == nil {
		err = call.CheckConsumer(ctx, at.Group)
	}
	if err != nil {
		return Skipped{}, err
	}
	at.Partition = wire.StoredName(at.Partition, !skip.Unordered)
	return entry.InSlot(ctx, s.deps.Slots, "skip", func(ctx context.Context) (Skipped, error) { return s.deps.Heads.Skip(ctx, at, skip.Offset) })
}

// change runs a change to cursors and announces it.
func (s *Service) change(ctx context.Context, verb string, at TenantScope, procedure entry.Procedure) (Changed, error) {
	doc, err := entry.InSlot(ctx, s.deps.Slots, verb, procedure)
	if err != nil {
		return Changed{}, err
	}
	return s.announce(ctx, at, doc)
}

// changeInSteps is like change for the cursors of a whole queue.
func (s *Service) changeInSteps(
	ctx context.Context, verb string, at TenantScope, next func(context.Context, GroupStep) (GroupStep, error),
) (Changed, error) {
	step, err := s.inSteps(ctx, verb, GroupStep{}, next)
	if err != nil {
		s.deps.GroupListener.CursorMoved(at.Tenant, at.Queue, "", at.Group) // earlier steps may have changed cursors
		return Changed{}, err
	}
	return s.announce(ctx, at, step.Answer)
}

// announce updates the hot lists, unless the result of a change reports an error. It waits for this
// broker's list, so that the caller's next pop sees the change.
func (s *Service) announce(ctx context.Context, at TenantScope, result json.RawMessage) (Changed, error) {
	if _, err := entry.Checked(result, entry.ErrNotFound); err != nil {
		return Changed{}, err
	}
	if at.Partition != "" {
		s.deps.GroupListener.CursorMoved(at.Tenant, at.Queue, at.Partition, at.Group)
		return Changed{Result: result}, nil
	}
	// Continue even if the caller has left, because the cursors have already changed.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rescanTimeout)
	defer cancel()
	err := s.deps.GroupListener.CursorsMoved(ctx, at.Tenant, at.Queue, at.Group)
	if err != nil {
		s.deps.Logger.WarnContext(ctx, "hot list not repaired after a seek", slog.String(logging.KeyTenant, at.Tenant.String()),
			slog.String(logging.KeyQueue, at.Queue), slog.String(logging.KeyGroup, at.Group), logging.Err(err))
	}
	return Changed{Result: result, Late: err != nil}, nil
}
