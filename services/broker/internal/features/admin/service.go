package admin

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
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
	Queues        Queues
	Groups        Groups
	DeadLetters   DeadLetters
	Mover         Mover
	Holds         *Holds
	Modes         Modes
	Switches      *limits.Quotas
	Announcer     Announcer
	GroupListener GroupListener
	Slots         *entry.Slots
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
func enter(call *entry.Call, op *entry.Operation, at Scope) (store.Scope, error) {
	denied := call.Enter(op)
	invalid := entry.CheckNames(at.Queue, at.Partition, at.Group)
	if invalid == nil && at.Queue != "" {
		call.Note(slog.String(logging.KeyQueue, at.Queue))
	}
	if invalid == nil && at.Group != "" {
		call.Note(slog.String(logging.KeyGroup, at.Group))
	}
	return store.Scope{Tenant: call.Tenant, Queue: at.Queue, Group: at.Group, Partition: at.Partition}, cmp.Or(denied, invalid)
}

// enterGroup is like enter for an operation that needs a group.
func enterGroup(call *entry.Call, op *entry.Operation, at Scope) (store.Scope, error) {
	scope, err := enter(call, op, at)
	if err == nil && at.Group == "" {
		err = entry.Invalid("consumerGroup: a name is needed")
	}
	return scope, err
}
