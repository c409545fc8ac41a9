package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

const (
	// Slots is how many management calls may use the database concurrently. Some of them occupy a
	// database core for a second, and dashboards must not delay messages.
	Slots = 4
	// ReadTimeout limits a read-only call, including its wait for a slot.
	ReadTimeout = 15 * time.Second
)

// Procedure is a database call that returns JSON.
type Procedure func(ctx context.Context) (store.RawJSON, error)

// Run calls a procedure once a slot is free. verb names the call in errors, and meaning is the reason
// of the *ResultError if its result reports an error.
func (s *Service) Run(ctx context.Context, verb string, meaning error, procedure Procedure) (store.RawJSON, error) {
	doc, err := inSlot(ctx, s, verb, procedure)
	if err != nil {
		return nil, err
	}
	return checked(doc, meaning)
}

// Read is like Run, within ReadTimeout.
func (s *Service) Read(ctx context.Context, verb string, meaning error, procedure Procedure) (store.RawJSON, error) {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	return s.Run(ctx, verb, meaning, procedure)
}

// inSlot runs a database call once a slot is free. The clients of management calls do not expect
// limits.ErrOverloaded, so a call that gets no slot fails as if the connection pool were exhausted.
func inSlot[T any](ctx context.Context, s *Service, verb string, call func(context.Context) (T, error)) (result T, err error) {
	if err := s.slots.Acquire(ctx, 1); err != nil {
		return result, fmt.Errorf("%w: %w", pgdb.ErrExhausted, err)
	}
	defer s.slots.Release(1)
	release, err := s.deps.Admit(ctx)
	switch {
	case errors.Is(err, limits.ErrOverloaded):
		return result, fmt.Errorf("%w: %s", pgdb.ErrExhausted, err.Error())
	case err != nil:
		return result, err
	}
	defer release()
	result, err = call(ctx)
	return result, dbcall.Failed(verb, err)
}

// inSteps runs a change to a group from the given step to its last one.
func (s *Service) inSteps(
	ctx context.Context, verb string, step store.GroupStep, next func(context.Context, store.GroupStep) (store.GroupStep, error),
) (_ store.GroupStep, err error) {
	for more := true; more; more = err == nil && step.More {
		step, err = inSlot(ctx, s, verb, func(ctx context.Context) (store.GroupStep, error) { return next(ctx, step) })
	}
	return step, err
}
