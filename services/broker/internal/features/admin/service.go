package admin

import (
	"cmp"
	"context"
	"errors"
	"log/slog"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// Announcer tells the caches of all brokers about committed changes.
type Announcer interface {
	QueueChanged(tenant uuid.UUID, queue string, deleted bool)
	// FlagsChanged reports a changed switch or maintenance mode.
	FlagsChanged()
}

// GroupListener is notified after cursors have been moved or removed and the change is committed.
type GroupListener interface {
	// CursorMoved reports one partition, and CursorsMoved all partitions of a queue. If
	// CursorsMoved fails, pops on this broker may notice the change late.
	CursorMoved(tenant uuid.UUID, queue, partition, group string)
	CursorsMoved(ctx context.Context, tenant uuid.UUID, queue, group string) error
	GroupDeleted(tenant uuid.UUID, queue, group string)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	DB            *pgdb.DB
	Queues        Queues
	Groups        Groups
	DeadLetters   DeadLetters
	Mover         Mover
	Heads         *Heads
	Modes         *limits.Modes
	Switches      *limits.Quotas
	Announcer     Announcer
	GroupListener GroupListener
	Slots         *entry.Slots
	// Admission serves the calls that applications make as they start, which must not wait for a management slot.
	Admission *limits.Admission
	// FlushPolls writes the pops that this broker has seen since its last write. It may be nil.
	FlushPolls func(ctx context.Context) error
	Logger     *slog.Logger
}

// Service administers the queues of all tenants. It is safe for concurrent use.
type Service struct {
	deps    Deps
	deleted func(ctx context.Context, tenant uuid.UUID, queue, group string)
}

// New builds a Service.
func New(deps Deps) *Service {
	return &Service{deps: deps, deleted: func(context.Context, uuid.UUID, string, string) {}}
}

// OnDeletion sets a function that runs, without a slot, after a group was deleted from a queue. group is empty if
// the queue itself was deleted. Call it before the Service is used.
func (s *Service) OnDeletion(fn func(ctx context.Context, tenant uuid.UUID, queue, group string)) {
	s.deleted = fn
}

// Scope names the cursors of a consumer group in one queue, or in one of its partitions.
type Scope struct{ Queue, Group, Partition string }

// enter applies the entry rules, and returns the scope within the caller's tenant. Names that the
// operation does not use are empty.
func enter(call *entry.Call, op *entry.Operation, at Scope) (TenantScope, error) {
	denied := call.Enter(op)
	invalid := entry.CheckNames(at.Queue, at.Partition, at.Group)
	if invalid == nil && at.Queue != "" {
		call.Note(slog.String(logging.KeyQueue, at.Queue))
	}
	if invalid == nil && at.Group != "" {
		call.Note(slog.String(logging.KeyGroup, at.Group))
	}
	return TenantScope{Tenant: call.Tenant, Queue: at.Queue, Group: at.Group, Partition: at.Partition}, cmp.Or(denied, invalid, call.CheckQueues(at.Queue))
}

// enterGroup is like enter for an operation that needs a group.
func enterGroup(call *entry.Call, op *entry.Operation, at Scope) (TenantScope, error) {
	scope, err := enter(call, op, at)
	if err == nil && at.Group == "" {
		err = wire.Invalid("consumerGroup: a name is needed")
	}
	return scope, err
}

var (
	// ErrMaintenance rejects a replay or ends a redrive.
	ErrMaintenance = &entry.Error{Kind: entry.KindUnavailable, Text: "push maintenance is on", NoEffect: true}
	// ErrNoDeadLetter means that a dead letter was replayed or deleted, or never existed.
	ErrNoDeadLetter = errors.New("no such dead letter")
)

// inSteps runs a change to a group from the given step to its last one.
func (s *Service) inSteps(
	ctx context.Context, verb string, step GroupStep, next func(context.Context, GroupStep) (GroupStep, error),
) (_ GroupStep, err error) {
	for more := true; more; more = err == nil && step.More {
		step, err = entry.InSlot(ctx, s.deps.Slots, verb, func(ctx context.Context) (GroupStep, error) { return next(ctx, step) })
	}
	return step, err
}

// SetPushMaintenance pauses or resumes the pushes of all tenants. It may return entry.ErrNotStored.
func (s *Service) SetPushMaintenance(ctx context.Context, call *entry.Call, on bool) error {
	return s.setFlag(call, func() bool { return s.deps.Modes.SetPush(ctx, on) })
}

// SetPopMaintenance is like SetPushMaintenance for pops.
func (s *Service) SetPopMaintenance(ctx context.Context, call *entry.Call, on bool) error {
	return s.setFlag(call, func() bool { return s.deps.Modes.SetPop(ctx, on) })
}

// SetSwitches is like SetPushMaintenance for keys and timers.
func (s *Service) SetSwitches(ctx context.Context, call *entry.Call, change store.KVSwitchChange) error {
	return s.setFlag(call, func() bool { return s.deps.Switches.SetSwitches(ctx, change) })
}

func (s *Service) setFlag(call *entry.Call, set func() (stored bool)) error {
	if err := call.Enter(entry.Operate); err != nil {
		return err
	}
	defer s.deps.Announcer.FlagsChanged()
	if !set() {
		return entry.ErrNotStored
	}
	return nil
}
