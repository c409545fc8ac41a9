package httpapi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/labstack/echo/v4"
	"golang.org/x/sync/semaphore"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

const (
	// managementCalls is how many management calls may use the database concurrently. Some of them
	// occupy a database core for a second, and dashboards must not delay messages.
	managementCalls = 4
	// managementTimeout limits a read-only call, including its wait for a slot.
	managementTimeout = 15 * time.Second
)

// managementSlots limits the concurrency of management calls. They also pass admission control, at
// a lower priority than messages.
type managementSlots struct {
	free  *semaphore.Weighted
	admit func(ctx context.Context) (release func(), err error)
}

func newManagementSlots(admit func(ctx context.Context) (func(), error)) *managementSlots {
	if admit == nil {
		admit = func(context.Context) (func(), error) { return func() {}, nil }
	}
	return &managementSlots{free: semaphore.NewWeighted(managementCalls), admit: admit}
}

// acquire waits for a slot. The management routes do not use 429, so a call that gets no slot fails
// as if the connection pool were exhausted.
func (o *managementSlots) acquire(ctx context.Context) (leave func(), err error) {
	if err := o.free.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("%w: %w", pgdb.ErrExhausted, err)
	}
	release, err := o.admit(ctx)
	if err != nil {
		o.free.Release(1)
		if errors.Is(err, admission.ErrOverloaded) {
			return nil, fmt.Errorf("%w: %v", pgdb.ErrExhausted, err) //nolint:errorlint // wrapping it would produce a 429
		}
		return nil, err
	}
	return func() {
		release()
		o.free.Release(1)
	}, nil
}

type procedureCall func(ctx context.Context) (store.RawJSON, error)

// procedure runs the read-only call of a management route and sends its result to the
// client unchanged. verb names the call in error messages.
func (a *API) procedure(c echo.Context, verb string, call procedureCall) error {
	return a.passThrough(c, verb, errProcedure, call)
}

// lookup is like procedure, for a call that reports an error if its object does not exist.
func (a *API) lookup(c echo.Context, verb string, call procedureCall) error {
	return a.passThrough(c, verb, errNotFound, call)
}

func (a *API) passThrough(c echo.Context, verb string, meaning error, call procedureCall) error {
	if e := exchangeOf(c); !e.repeatable && e.kind == bulky { // a POST, whose body cannot be read twice
		return e.repeating(func() error { return a.passThrough(c, verb, meaning, call) })
	}
	ctx, cancel := context.WithTimeout(c.Request().Context(), managementTimeout)
	defer cancel()
	doc, err := a.manage(ctx, verb, call)
	if err != nil {
		return err
	}
	return respond(c, statusOf(resultError(doc, meaning)), doc)
}

// manage runs a management call once a slot is free.
func (a *API) manage(ctx context.Context, verb string, call procedureCall) (store.RawJSON, error) {
	leave, err := a.slots.acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	doc, err := call(ctx)
	if err != nil {
		return nil, &callError{verb, err}
	}
	return doc, nil
}
