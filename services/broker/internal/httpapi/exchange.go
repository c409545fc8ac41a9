package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
	"github.com/queenmq/queen/services/broker/internal/limits/budget"
	"github.com/queenmq/queen/services/broker/internal/limits/quota"
)

// Every response is charged to the budget for responses until its client has read it. Its size is
// known only once it is rendered, so respondAs charges it:
//
//   - A read that does not fit drops its response, waits for that much memory, and runs again. A
//     waiting request therefore holds no response, and a small one does not wait behind large ones.
//   - A write may have committed, so its response is always sent. Its size follows from the body,
//     which has a budget, or else the handler calls reserve before it writes.
//
// A request waits in this order: its tenant's turn on the route, its tenant's share, the budget, a
// rendering slot, a management slot.

var (
	// errRepeat tells repeating that a read has dropped its response.
	errRepeat = errors.New("the response does not fit into its budget")
	// errResponseMemory means that a request waited too long for memory. It has changed nothing.
	errResponseMemory = errors.New("the broker's memory for responses is in use; try again")
)

// exchange is the echo.Context that handlers get. It holds the memory of one response.
type exchange struct {
	echo.Context
	api    *API
	tenant uuid.UUID
	kind   responseKind

	repeatable bool      // errRepeat would be handled
	needed     int64     // size of the response that was dropped
	deadline   time.Time // of all waits together; zero before the first

	share            *tenantShare // nil until it is needed
	ofShare, ofTotal budget.Hold
	endTurn          func() // nil without a turn
	rendering        bool   // it has a rendering slot
}

func exchangeOf(c echo.Context) *exchange { return c.(*exchange) }

// serve runs the handler of a request that the guard has admitted.
func (e *exchange) serve(r Route, handler echo.HandlerFunc) error {
	e.tenant, e.kind = e.api.tenant(e), r.responseKind()
	if r.Method != http.MethodGet || e.kind == precharged {
		return handler(e)
	}
	return e.repeating(func() error { return handler(e) })
}

// repeating calls read, which must have no side effects, until its response fits.
func (e *exchange) repeating(read func() error) error {
	e.repeatable = true
	defer func() { e.repeatable = false }()
	for {
		if err := e.beginRendering(); err != nil {
			return err
		}
		if err := read(); !errors.Is(err, errRepeat) {
			return err
		}
		e.leaveSlot()
		e.setCharge(0)
		if err := e.reserve(e.needed + e.needed/16); err != nil { // the result may grow meanwhile
			return err
		}
	}
}

// beginRendering waits until the request may load what its route returns.
func (e *exchange) beginRendering() error {
	if e.kind != medium && e.kind != bulky {
		return nil
	}
	memory, first := e.api.responses, e.endTurn == nil
	if first {
		if err := e.awaitTurn(); err != nil {
			return err
		}
	}
	if e.kind != bulky {
		return nil
	}
	return e.wait(func(ctx context.Context) (err error) {
		if first { // later, its own reservation could be the overdraft
			if err := memory.total.AwaitRepayment(ctx); err != nil {
				return err
			}
		}
		err = memory.rendering.Acquire(ctx, 1)
		e.rendering = err == nil
		return err
	})
}

// awaitTurn waits behind the tenant's earlier requests of the route. That time counts against the
// request's deadline only if memory was short, so a burst of clients that do read is served.
func (e *exchange) awaitTurn() (err error) {
	e.joinShare()
	memory, began, shortages := e.api.responses, time.Now(), e.share.shortages.Load()
	ctx, cancel := context.WithTimeout(e.Request().Context(), turnTimeout)
	defer cancel()
	if e.endTurn, err = memory.takeTurn(ctx, e.share, e.Path(), e.kind); err != nil {
		return e.rejection()
	}
	if e.share.shortages.Load() != shortages {
		if e.deadline = began.Add(memory.timeout); time.Now().After(e.deadline) {
			return e.rejection()
		}
	}
	return nil
}

// reserve waits until n bytes are set aside for the response.
func (e *exchange) reserve(n int64) error {
	if e.tryReserve(n) {
		return nil
	}
	e.api.metrics.reserving.Add(1)
	defer e.api.metrics.reserving.Add(-1)
	return e.wait(func(ctx context.Context) error {
		if err := e.ofShare.Grow(ctx, n); err != nil {
			return err
		}
		return e.ofTotal.Grow(ctx, n)
	})
}

func (e *exchange) tryReserve(n int64) bool {
	e.joinShare()
	return e.ofShare.TryGrow(n) && e.ofTotal.TryGrow(n)
}

func (e *exchange) joinShare() {
	if e.share == nil {
		e.share = e.api.responses.join(e.tenant)
		e.ofShare = e.share.budget.Hold()
	}
}

// wait runs acquire under the request's deadline.
func (e *exchange) wait(acquire func(ctx context.Context) error) error {
	began := time.Now()
	if e.deadline.IsZero() {
		e.deadline = began.Add(e.api.responses.timeout)
	}
	ctx, cancel := context.WithDeadline(e.Request().Context(), e.deadline)
	defer cancel()
	err := acquire(ctx)
	if time.Since(began) >= shortageWait {
		e.share.shortages.Add(1)
	}
	if err != nil {
		return e.rejection()
	}
	return nil
}

// rejection returns errResponseMemory in the format of the route.
func (e *exchange) rejection() error {
	rejection := &wire.Refusal{Reason: "response_memory", Detail: errResponseMemory.Error(), RetryAfter: admission.RetryAfter, Cause: errResponseMemory}
	switch path := e.Path(); {
	case strings.HasPrefix(path, ephemeralPath):
		return &wire.EphemeralError{Code: wire.CodeEphemeralUnavailable, Text: errResponseMemory.Error()}
	case strings.HasPrefix(path, "/api/v1/kv"), strings.HasPrefix(path, "/api/v1/resources/kv"):
		rejection.Code = quota.CodeKVUnavailable
	case strings.HasPrefix(path, "/api/v1/timers"):
		rejection.Code = quota.CodeTimersUnavailable
	default:
		return errResponseMemory
	}
	return rejection
}

// charge replaces the request's reservation by the size of its response, or returns errRepeat.
func (e *exchange) charge(body []byte) error {
	size := int64(cap(body))
	switch {
	case e.kind == precharged:
		return nil
	case len(body) <= serverBuffer: // it is copied to the connection's buffer, so health checks never wait
		size = 0
	case e.repeatable && !e.tryReserve(size):
		e.needed = size
		return errRepeat
	}
	e.setCharge(size)
	e.endRendering()
	return nil
}

func (e *exchange) setCharge(n int64) {
	e.ofTotal.Set(n)
	e.ofShare.Set(n)
}

func (e *exchange) leaveSlot() {
	if e.rendering {
		e.api.responses.rendering.Release(1)
		e.rendering = false
	}
}

func (e *exchange) endRendering() {
	if e.leaveSlot(); e.endTurn != nil {
		e.endTurn()
		e.endTurn = nil
	}
}

// release returns all that the request holds.
func (e *exchange) release() {
	e.endRendering()
	if e.setCharge(0); e.share != nil {
		e.api.responses.leave(e.tenant, e.share)
	}
}
