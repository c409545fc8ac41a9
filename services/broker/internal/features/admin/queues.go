package admin

import (
	"context"
	"encoding/json"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/wire"
)

// Queues is the part of the store that changes queues.
type Queues interface {
	Configure(ctx context.Context, tenant uuid.UUID, queue string, options json.RawMessage, merge bool) (json.RawMessage, error)
	DeleteQueue(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error)
	EndEncryption(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error)
	PurgeStep(ctx context.Context, p PurgeTarget, kind PurgeKind, last PurgeStep) (PurgeStep, error)
}

// Configure creates a queue or changes its options. It returns the stored options, and warnings about
// those that have no effect.
func (s *Service) Configure(ctx context.Context, call *entry.Call, req queues.ConfigureRequest) (json.RawMessage, []queues.OptionWarning, error) {
	_, err := enter(call, entry.Configure, Scope{Queue: req.Queue})
	if err == nil && !call.Parsed {
		req.Options, err = readOptions(req.Options)
	}
	if err != nil {
		return nil, nil, err
	}
	doc, err := s.deps.Queues.Configure(s.deps.Admission.Admitting(ctx, limits.ClassConfigure), call.Tenant, req.Queue, req.Options, req.Merge)
	if err != nil {
		return nil, nil, dbcall.Failed("configure", err)
	}
	if _, err := entry.Checked(doc, entry.ErrProcedure); err != nil {
		return nil, nil, err
	}
	s.deps.Announcer.QueueChanged(call.Tenant, req.Queue, false)
	return doc, req.Ineffective(doc), nil
}

// readOptions validates an object of options, which may be nil. It rejects an unknown one.
func readOptions(options json.RawMessage) (json.RawMessage, error) {
	body, err := json.Marshal(map[string]any{wire.KindQueue: "", "options": options})
	if err != nil {
		return nil, wire.Invalid("options: a JSON object is needed")
	}
	req, _, err := queues.ReadConfigure(body)
	return req.Options, err
}

// EndEncryption lets a queue store its new payloads in the clear.
func (s *Service) EndEncryption(ctx context.Context, call *entry.Call, queue string) (json.RawMessage, error) {
	if _, err := enter(call, entry.EndEncryption, Scope{Queue: queue}); err != nil {
		return nil, err
	}
	doc, err := s.deps.Queues.EndEncryption(s.deps.Admission.Admitting(ctx, limits.ClassConfigure), call.Tenant, queue)
	if err != nil {
		return nil, dbcall.Failed("end of encryption", err)
	}
	s.deps.Announcer.QueueChanged(call.Tenant, queue, false)
	return entry.Checked(doc, entry.ErrNotFound)
}

// DeleteQueue deletes a queue with its messages, cursors, timers and schedules. The result names the groups that still poll it.
func (s *Service) DeleteQueue(ctx context.Context, call *entry.Call, queue string) (json.RawMessage, error) {
	if _, err := enter(call, entry.Delete, Scope{Queue: queue}); err != nil {
		return nil, err
	}
	ctx = s.deps.Admission.Admitting(ctx, limits.ClassConfigure)
	if s.deps.FlushPolls != nil {
		_ = s.deps.FlushPolls(ctx) // a failure, as on a full disk, only leaves out consumers that began in the last second
	}
	doc, err := s.deps.Queues.DeleteQueue(ctx, call.Tenant, queue)
	if err != nil {
		return nil, dbcall.Failed("queue delete", err)
	}
	s.deps.Announcer.QueueChanged(call.Tenant, queue, true)
	s.deleted(ctx, call.Tenant, queue, "")
	return entry.Checked(doc, entry.ErrProcedure)
}

// Purged counts what a purge has deleted or, in a dry run, what it would delete.
type Purged map[PurgeKind]int64

// Purge deletes the messages of a queue or of one partition.
func (s *Service) Purge(ctx context.Context, call *entry.Call, queue string, req Purge) (Purged, error) {
	if _, err := enter(call, entry.Purge, Scope{Queue: queue, Partition: req.Partition}); err != nil {
		return nil, err
	}
	kinds := []PurgeKind{PurgeDelayed, PurgeStaged, PurgeMessages}
	if req.DeadLetters {
		kinds = append(kinds, PurgeDeadLetters)
	}
	if req.Traces {
		kinds = append(kinds, PurgeTraces)
	}
	return s.purge(ctx, PurgeTarget{Tenant: call.Tenant, Queue: queue, Partition: req.Partition, DryRun: req.DryRun}, kinds)
}

// purge runs one pass for each kind.
func (s *Service) purge(ctx context.Context, p PurgeTarget, kinds []PurgeKind) (_ Purged, err error) {
	deleted := Purged{PurgeMessages: 0, PurgeDeadLetters: 0, PurgeTraces: 0}
	released := map[string]bool{}
	defer func() { // after an error as well: earlier steps have ended leases
		for group := range released {
			s.deps.GroupListener.CursorMoved(p.Tenant, p.Queue, p.Partition, group)
		}
	}()
	var step PurgeStep
	for _, kind := range kinds {
		for more := true; more; more = step.More {
			step, err = entry.InSlot(ctx, s.deps.Slots, "purge", func(ctx context.Context) (PurgeStep, error) {
				return s.deps.Queues.PurgeStep(ctx, p, kind, step)
			})
			switch {
			case err != nil:
				return nil, err
			case step.Missing != "" && deleted[PurgeMessages] > 0:
				return deleted, nil // the queue or partition had only staged messages
			case step.Missing == wire.KindQueue:
				return nil, entry.ErrNoQueue
			case step.Missing != "":
				return nil, entry.ErrNoPartition
			case kind == PurgeDelayed, kind == PurgeStaged:
				deleted[PurgeMessages] += step.Deleted
			default:
				deleted[kind] += step.Deleted
			}
			for _, group := range step.Groups {
				released[group] = true
			}
		}
	}
	return deleted, nil
}
