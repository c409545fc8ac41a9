package limits

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"
)

// KVReadBytes is the database's limit on the values of keys in one response.
const KVReadBytes = 4 << 20

// ErrResponses means that a request waited too long for the memory of its response. It has changed
// nothing.
var ErrResponses = errors.New("the broker's memory for responses is in use; try again")

// ResponseSize says what bounds the memory of a kind of response before it is charged.
type ResponseSize int

const (
	// Ordinary responses are small, follow from the body, or are loaded in a management slot.
	Ordinary ResponseSize = iota
	// Precharged responses are charged by the engine package that loads them, or are constants.
	Precharged
	// Medium responses take a few megabytes. They take no rendering slot, because they must not wait
	// for slow management calls.
	Medium
	// Bulky responses take tens of megabytes. A tenant renders one of a kind at a time, in one of the
	// broker's rendering slots.
	Bulky
)

const (
	turnTimeout = time.Minute
	// shortageWait is the wait for memory or a rendering slot that counts as a shortage.
	shortageWait = time.Second
)

// ResponseMemory holds the memory of one response. It is not safe for concurrent use.
type ResponseMemory struct {
	// Tenant must be set before the first reservation.
	Tenant uuid.UUID

	limits           *Memory
	deadline         time.Time    // of all waits together; zero before the first
	share            *tenantShare // nil until it is needed
	ofShare, ofTotal Reservation
	endTurn          func() // nil without a turn
	rendering        bool   // it has a rendering slot
}

// Response returns a ResponseMemory that holds nothing yet.
func (l *Memory) Response() ResponseMemory {
	return ResponseMemory{limits: l, ofTotal: l.responses.Reservation()}
}

// BeginRendering waits until the request may load a response of the given kind and size.
func (r *ResponseMemory) BeginRendering(ctx context.Context, kind string, size ResponseSize) error {
	if size != Medium && size != Bulky {
		return nil
	}
	first := r.endTurn == nil
	if first && !r.awaitTurn(ctx, kind, size) {
		return ErrResponses
	}
	if size != Bulky {
		return nil
	}
	return r.wait(ctx, func(ctx context.Context) (err error) {
		if first { // later, its own reservation could be the overdraft
			if err := r.limits.responses.AwaitRepayment(ctx); err != nil {
				return err
			}
		}
		err = r.limits.rendering.Acquire(ctx, 1)
		r.rendering = err == nil
		return err
	})
}

// awaitTurn waits behind the tenant's earlier requests of the kind. That time counts against the
// request's deadline only if memory was short, so a burst of clients that do read is served.
func (r *ResponseMemory) awaitTurn(ctx context.Context, kind string, size ResponseSize) (inTime bool) {
	r.joinShare()
	began, shortages := time.Now(), r.share.shortages.Load()
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	var err error
	if r.endTurn, err = r.limits.takeTurn(ctx, r.share, kind, size); err != nil || r.share.shortages.Load() == shortages {
		return err == nil
	}
	r.deadline = began.Add(r.limits.ResponseWait)
	return !time.Now().After(r.deadline)
}

// Reserve waits until n bytes are set aside.
func (r *ResponseMemory) Reserve(ctx context.Context, n int64) error {
	if r.TryReserve(n) {
		return nil
	}
	r.limits.reserving.Add(1)
	defer r.limits.reserving.Add(-1)
	return r.wait(ctx, func(ctx context.Context) error {
		if err := r.ofShare.Grow(ctx, n); err != nil {
			return err
		}
		return r.ofTotal.Grow(ctx, n)
	})
}

// TryReserve is like Reserve but does not wait.
func (r *ResponseMemory) TryReserve(n int64) bool {
	r.joinShare()
	return r.ofShare.TryGrow(n) && r.ofTotal.TryGrow(n)
}

// ReserveForKeys sets memory aside for the values that operations on keys can return. A write counts
// too, because it returns the stored value if its condition is false.
func (r *ResponseMemory) ReserveForKeys(ctx context.Context, operations json.RawMessage) error {
	if operations == nil {
		return nil
	}
	// The engine has not checked the operations yet, so they are not decoded here. Counting characters
	// can only overestimate: each operation is an object, and commas separate the keys of one.
	has := func(text string) bool { return bytes.Contains(operations, []byte(text)) }
	values := bytes.Count(operations, []byte("{"))
	if has(`"keys"`) {
		values += bytes.Count(operations, []byte(","))
	}
	size := min(int64(values)*r.limits.MaxKVValueBytes, KVReadBytes)
	if has(`"getPrefix"`) || has(`\u005`) || has(`\u006`) || has(`\u007`) { // escapes could spell either name
		size = KVReadBytes
	}
	return r.Reserve(ctx, size)
}

func (r *ResponseMemory) joinShare() {
	if r.share == nil {
		r.share = r.limits.join(r.Tenant)
		r.ofShare = r.share.budget.Reservation()
	}
}

// wait runs acquire under the request's deadline.
func (r *ResponseMemory) wait(ctx context.Context, acquire func(ctx context.Context) error) error {
	began := time.Now()
	if r.deadline.IsZero() {
		r.deadline = began.Add(r.limits.ResponseWait)
	}
	ctx, cancel := context.WithDeadline(ctx, r.deadline)
	defer cancel()
	err := acquire(ctx)
	if time.Since(began) >= shortageWait {
		r.share.shortages.Add(1)
	}
	if err != nil {
		return ErrResponses
	}
	return nil
}

// Drop returns the memory and the rendering slot of a response that did not fit. The request keeps
// its turn.
func (r *ResponseMemory) Drop() { r.set(0) }

// Charge ends the rendering and replaces the reservation by n bytes, even if they do not fit.
func (r *ResponseMemory) Charge(n int64) {
	if r.set(n); r.endTurn != nil {
		r.endTurn()
		r.endTurn = nil
	}
}

func (r *ResponseMemory) set(n int64) {
	r.ofTotal.Set(n)
	r.ofShare.Set(n)
	if r.rendering {
		r.limits.rendering.Release(1)
		r.rendering = false
	}
}

// Reclaim reports whether other requests need the memory of a response whose client has stalled. If
// so, it counts a shortage for the tenant, and the caller cuts the response off.
func (r *ResponseMemory) Reclaim() bool {
	needed := r.limits.Short() || r.share != nil && r.share.budget.Waiting() > 0
	if needed && r.share != nil {
		r.share.shortages.Add(1)
	}
	return needed
}

// Release returns all that the response holds.
func (r *ResponseMemory) Release() {
	if r.Charge(0); r.share != nil {
		r.limits.leave(r.Tenant, r.share)
		r.share = nil
	}
}

const (
	// turnsPerRead is how many Medium responses of one kind a tenant renders at once.
	turnsPerRead = 4
	// A tenant's share is 1/tenantShares of the budget for responses, so that its stalled clients leave
	// room for pops and for other tenants.
	tenantShares = 2
)

// tenantShare exists while its tenant has requests that use it.
type tenantShare struct {
	budget    *Budget
	shortages atomic.Int64 // long waits for memory, and responses that were cut off
	users     int
	turns     map[string]*semaphore.Weighted // by the kind of read
}

func (l *Memory) join(tenant uuid.UUID) *tenantShare {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.shares[tenant]
	if s == nil {
		s = &tenantShare{turns: map[string]*semaphore.Weighted{}}
		if l.responses != nil {
			s.budget = NewBudget(l.responses.Size() / tenantShares)
		}
		l.shares[tenant] = s
	}
	s.users++
	return s
}

func (l *Memory) leave(tenant uuid.UUID, s *tenantShare) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.users--; s.users == 0 {
		delete(l.shares, tenant)
	}
}

// takeTurn queues a request behind those of its own tenant and kind. Other tenants then find few
// requests ahead of them, and no response is rendered and then dropped while the first one waits for memory.
func (l *Memory) takeTurn(ctx context.Context, s *tenantShare, kind string, size ResponseSize) (end func(), err error) {
	l.mu.Lock()
	turns := s.turns[kind]
	if turns == nil {
		turns = semaphore.NewWeighted(turnsPerRead)
		s.turns[kind] = turns
	}
	l.mu.Unlock()
	n := int64(1)
	if size == Bulky {
		n = turnsPerRead
	}
	if err := turns.Acquire(ctx, n); err != nil {
		return nil, err
	}
	return func() { turns.Release(n) }, nil
}
