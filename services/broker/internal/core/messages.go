package core

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// Pusher stores messages. It must not read the items' payloads after it returns, because the next
// request reuses their buffer.
type Pusher interface {
	Push(ctx context.Context, tenant uuid.UUID, producerSub string, items []wire.PushItem, delays ...wire.Delay) ([]wire.PushResult, error)
}

// Acker acknowledges delivered messages and looks after their leases.
type Acker interface {
	Ack(ctx context.Context, tenant uuid.UUID, req wire.AckRequest) ([]wire.AckResult, error)
	Extend(ctx context.Context, tenant uuid.UUID, leaseID string, seconds int, check settle.CursorCheck) (wire.ExtendResult, error)
	LeaseStates(ctx context.Context, tenant uuid.UUID, leases []store.CursorLease) ([]string, error)
	Shorten(ctx context.Context, tenant uuid.UUID, leases []store.CursorLease, offsets []int64) ([]string, error)
	Isolate(ctx context.Context, tenant uuid.UUID, lease store.Isolation) (string, error)
}

// Popper returns either the result of a pop or a handle to the waiting pop.
type Popper interface {
	Begin(ctx context.Context, req deliver.Request) (*deliver.Result, *deliver.Parked, error)
}

// Messages is what front ends call to push, pop, fetch and acknowledge. Each method applies the entry rules
// to its Call and passes the request on. It is safe for concurrent use.
type Messages struct {
	Pushes      Pusher
	Pops        Popper
	Fetches     *deliver.Fetcher
	Acks        Acker
	PopDefaults wire.PopDefaults
}

// Push stores messages and returns a result for each, also along with produce.ErrMaintenance and
// produce.ErrUnavailable.
func (s *Messages) Push(ctx context.Context, call *entry.Call, items []wire.PushItem, delays ...wire.Delay) ([]wire.PushResult, error) {
	if err := call.AdmitPush(ctx, items); err != nil {
		return nil, err
	}
	DescribeEach(ctx, items, func(m *wire.PushItem) Traffic { return Traffic{Queue: m.Queue, Partition: m.Partition, Messages: 1} })
	return s.Pushes.Push(ctx, call.Tenant, call.Subject, items, delays...)
}

// Pop leases messages of the caller's tenant. The caller releases the result.
func (s *Messages) Pop(ctx context.Context, call *entry.Call, req deliver.Request) (*deliver.Result, error) {
	result, parked, err := s.BeginPop(ctx, call, req)
	if parked != nil {
		return parked.Wait(ctx)
	}
	return result, err
}

// ErrNoLabels rejects a pop that names neither a queue, nor a namespace, nor a task.
var ErrNoLabels = wire.Invalid("namespace or task is required")

// BeginPop is like Pop, but returns a handle if the pop has to wait, so that it needs no goroutine.
func (s *Messages) BeginPop(ctx context.Context, call *entry.Call, req deliver.Request) (*deliver.Result, *deliver.Parked, error) {
	if err := call.AdmitPop(ctx, req.Queue, req.Partition, &req.Query, s.PopDefaults); err != nil {
		return nil, nil, err
	}
	if req.Route == deliver.Discover && req.Query.Namespace == "" && req.Query.Task == "" {
		return nil, nil, ErrNoLabels
	}
	req.Tenant = call.Tenant
	Describe(ctx, Traffic{Queue: req.Queue, Partition: req.Partition, Group: req.Query.Group})
	return s.Pops.Begin(ctx, req)
}

// Fetch reads partitions from an offset. The caller releases the result.
func (s *Messages) Fetch(ctx context.Context, call *entry.Call, req wire.Fetch, encoder deliver.FetchEncoder) (*deliver.FetchResult, error) {
	if err := call.AdmitFetch(&req); err != nil {
		return nil, err
	}
	DescribeEach(ctx, req.Entries, func(e *wire.FetchEntry) Traffic { return Traffic{Queue: e.Queue, Partition: e.Partition} })
	result, err := s.Fetches.Fetch(ctx, call.Tenant, req, encoder)
	return result, dbcall.Failed("fetch", err)
}

// Ack acknowledges messages and returns a result for each, also along with settle.ErrUnavailable.
func (s *Messages) Ack(ctx context.Context, call *entry.Call, req wire.AckRequest) ([]wire.AckResult, error) {
	if err := call.AdmitAcks(ctx, req); err != nil {
		return nil, err
	}
	DescribeEach(ctx, req.Items, func(a *wire.AckItem) Traffic { return Traffic{Group: a.Group, Messages: 1} })
	return s.Acks.Ack(ctx, call.Tenant, req)
}

// Extend renews a lease for at least one second. An invalid id is treated as an unknown lease.
func (s *Messages) Extend(ctx context.Context, call *entry.Call, lease string, seconds int) (wire.ExtendResult, error) {
	if err := call.Enter(entry.Extend); err != nil || wire.CheckName(wire.KindLease, lease) != nil {
		return wire.ExtendResult{LeaseID: lease}, err
	}
	var denied error
	result, err := s.Acks.Extend(ctx, call.Tenant, lease, min(max(seconds, 1), math.MaxInt32), func(at []store.CursorKey) bool {
		denied = checkCursors(ctx, call, at, func(k store.CursorKey) uuid.UUID { return k.PartitionID })
		return denied == nil
	})
	return result, cmp.Or(denied, dbcall.Failed("renew", err))
}

// checkCursors is entry.Call.CheckIDs for the partitions of cursors.
func checkCursors[T any](ctx context.Context, call *entry.Call, cursors []T, partition func(T) uuid.UUID) error {
	var ids []uuid.UUID
	for i := 0; call.Queues != nil && i < len(cursors); i++ {
		ids = append(ids, partition(cursors[i]))
	}
	return call.CheckIDs(ctx, ids...)
}

// CheckLeases returns the state of each lease: held, paused or ended.
func (s *Messages) CheckLeases(ctx context.Context, call *entry.Call, leases []store.CursorLease) ([]string, error) {
	if err := call.Enter(entry.CheckLeases); err != nil {
		return nil, err
	}
	if err := checkCursors(ctx, call, leases, func(l store.CursorLease) uuid.UUID { return l.PartitionID }); err != nil {
		return nil, err
	}
	states, err := s.Acks.LeaseStates(ctx, call.Tenant, leases)
	return states, dbcall.Failed("check leases", err)
}

// Shorten ends each lease on unordered messages after its offset, and returns its state: shortened, locked or ended.
func (s *Messages) Shorten(ctx context.Context, call *entry.Call, leases []store.CursorLease, offsets []int64) ([]string, error) {
	if err := call.Enter(entry.Shorten); err != nil {
		return nil, err
	}
	if err := checkCursors(ctx, call, leases, func(l store.CursorLease) uuid.UUID { return l.PartitionID }); err != nil {
		return nil, err
	}
	states, err := s.Acks.Shorten(ctx, call.Tenant, leases, offsets)
	return states, dbcall.Failed("shorten leases", err)
}

// Isolate records that a consumer handles nothing but the message of a lease, and returns the lease's state.
func (s *Messages) Isolate(ctx context.Context, call *entry.Call, lease store.Isolation) (string, error) {
	if err := call.Enter(entry.Isolate); err != nil {
		return "", err
	}
	if err := call.CheckIDs(ctx, lease.PartitionID); err != nil {
		return "", err
	}
	state, err := s.Acks.Isolate(ctx, call.Tenant, lease)
	if errors.Is(err, store.ErrSeveralMessages) {
		return "", wire.Invalid("%v; only a single message, such as a suspect, can be isolated", err)
	}
	return state, dbcall.Failed("isolate", err)
}
