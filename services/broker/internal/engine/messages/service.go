// Package messages is what front ends call to push, pop, fetch and acknowledge messages. Each method
// applies the entry rules to its Call and passes the request to the package that does the work, whose
// results and errors it returns.
package messages

import (
	"context"
	"errors"
	"math"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// Pusher stores messages. It must not read the items' payloads after it returns, because the next
// request reuses their buffer.
type Pusher interface {
	Push(ctx context.Context, tenant uuid.UUID, producerSub string, items []wire.PushItem) ([]wire.PushResult, error)
}

// Acker acknowledges delivered messages and looks after their leases.
type Acker interface {
	Ack(ctx context.Context, tenant uuid.UUID, req wire.AckRequest) ([]wire.AckResult, error)
	Extend(ctx context.Context, tenant uuid.UUID, leaseID string, seconds int) (wire.ExtendResult, error)
	LeaseStates(ctx context.Context, tenant uuid.UUID, leases []store.CursorLease) ([]string, error)
	Isolate(ctx context.Context, tenant uuid.UUID, lease store.CursorLease) (string, error)
}

// Transactor runs transactions. Like a Pusher, it must not read payloads after it returns.
type Transactor interface {
	Run(ctx context.Context, tenant uuid.UUID, producerSub string, req wire.TxRequest) (wire.TxResponse, error)
}

// Popper returns either the result of a pop or a handle to the waiting pop.
type Popper interface {
	Begin(ctx context.Context, req deliver.Request) (*deliver.Result, *deliver.Parked, error)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Pushes       Pusher
	Pops         Popper
	Fetches      *deliver.Fetcher
	Acks         Acker
	Transactions Transactor
	PopDefaults  wire.PopDefaults
}

// Service is safe for concurrent use.
type Service struct{ deps Deps }

// New builds a Service.
func New(deps Deps) *Service { return &Service{deps} }

// Push stores messages and returns a result for each, also along with produce.ErrHeld and
// produce.ErrUnavailable.
func (s *Service) Push(ctx context.Context, call *entry.Call, items []wire.PushItem) ([]wire.PushResult, error) {
	if err := call.AdmitPush(ctx, items); err != nil {
		return nil, err
	}
	describePush(ctx, items)
	return s.deps.Pushes.Push(ctx, call.Tenant, call.Subject, items)
}

// Pop leases messages of the caller's tenant. The caller releases the result.
func (s *Service) Pop(ctx context.Context, call *entry.Call, req deliver.Request) (*deliver.Result, error) {
	result, parked, err := s.BeginPop(ctx, call, req)
	if parked != nil {
		return parked.Wait(ctx)
	}
	return result, err
}

// ErrNoLabels rejects a pop that names neither a queue, nor a namespace, nor a task.
var ErrNoLabels = entry.Invalid("namespace or task is required")

// BeginPop is like Pop, but returns a handle if the pop has to wait, so that it needs no goroutine.
func (s *Service) BeginPop(ctx context.Context, call *entry.Call, req deliver.Request) (*deliver.Result, *deliver.Parked, error) {
	if err := call.AdmitPop(ctx, req.Queue, req.Partition, &req.Query, s.deps.PopDefaults); err != nil {
		return nil, nil, err
	}
	if req.Route == deliver.Discover && req.Query.Namespace == "" && req.Query.Task == "" {
		return nil, nil, ErrNoLabels
	}
	req.Tenant = call.Tenant
	describePop(ctx, &req)
	return s.deps.Pops.Begin(ctx, req)
}

// Fetch reads partitions from an offset. The encoder may be nil. The caller releases the result.
func (s *Service) Fetch(ctx context.Context, call *entry.Call, req wire.Fetch, encoder deliver.FetchEncoder) (*deliver.FetchResult, error) {
	if err := call.AdmitFetch(&req); err != nil {
		return nil, err
	}
	result, err := s.deps.Fetches.Fetch(ctx, call.Tenant, req, encoder)
	return result, dbcall.Failed("fetch", err)
}

// Ack acknowledges messages and returns a result for each, also along with settle.ErrUnavailable.
func (s *Service) Ack(ctx context.Context, call *entry.Call, req wire.AckRequest) ([]wire.AckResult, error) {
	if err := call.AdmitAcks(ctx, req); err != nil {
		return nil, err
	}
	describeAck(ctx, &req)
	return s.deps.Acks.Ack(ctx, call.Tenant, req)
}

// Extend renews a lease for at least one second. An invalid id is treated as an unknown lease.
func (s *Service) Extend(ctx context.Context, call *entry.Call, lease string, seconds int) (wire.ExtendResult, error) {
	if err := call.Enter(entry.Extend); err != nil || wire.CheckName(wire.KindLease, lease) != nil {
		return wire.ExtendResult{LeaseID: lease}, err
	}
	result, err := s.deps.Acks.Extend(ctx, call.Tenant, lease, min(max(seconds, 1), math.MaxInt32))
	return result, dbcall.Failed("renew", err)
}

// CheckLeases returns the state of each lease: held, paused or ended.
func (s *Service) CheckLeases(ctx context.Context, call *entry.Call, leases []store.CursorLease) ([]string, error) {
	if err := call.Enter(entry.CheckLeases); err != nil {
		return nil, err
	}
	states, err := s.deps.Acks.LeaseStates(ctx, call.Tenant, leases)
	return states, dbcall.Failed("check leases", err)
}

// Isolate records that a consumer handles nothing but the message of a lease, and returns the lease's state.
func (s *Service) Isolate(ctx context.Context, call *entry.Call, lease store.CursorLease) (string, error) {
	if err := call.Enter(entry.Isolate); err != nil {
		return "", err
	}
	state, err := s.deps.Acks.Isolate(ctx, call.Tenant, lease)
	if errors.Is(err, store.ErrSeveralMessages) {
		return "", entry.Invalid("%v; only a single message, such as a suspect, can be isolated", err)
	}
	return state, dbcall.Failed("isolate", err)
}

// Transact runs pushes, acks and operations on keys and timers atomically.
func (s *Service) Transact(ctx context.Context, call *entry.Call, req wire.TxRequest) (wire.TxResponse, error) {
	if err := call.AdmitTransaction(ctx, &req); err != nil {
		return wire.TxResponse{}, err
	}
	return s.deps.Transactions.Run(ctx, call.Tenant, call.Subject, req)
}
