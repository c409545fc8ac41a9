package entry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/shares"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

const (
	// ManagementSlots is how many management calls may use the database concurrently. Some of them occupy a
	// database core for a second, and dashboards must not delay messages. Calls of one kind leave a slot to the others.
	ManagementSlots = 4
	// ReadTimeout limits a read-only call, including its wait for a slot.
	ReadTimeout = 15 * time.Second
)

// Slots limits how many management calls use the database at once. It is safe for concurrent use.
type Slots struct {
	free  *shares.Set // by the verb of the call
	admit func(ctx context.Context) (release func(), err error)
}

// NewSlots returns Slots whose calls also wait for admit, which gives them a lower priority than messages.
func NewSlots(admit func(ctx context.Context) (release func(), err error)) *Slots {
	return &Slots{free: shares.New(ManagementSlots), admit: admit}
}

// Procedure is a database call that returns JSON.
type Procedure func(ctx context.Context) (json.RawMessage, error)

// Run calls a procedure once a slot is free. verb names the call in errors, and meaning is the reason
// of the *ResultError if its result reports an error.
func (s *Slots) Run(ctx context.Context, verb string, meaning error, procedure Procedure) (json.RawMessage, error) {
	doc, err := InSlot(ctx, s, verb, procedure)
	if err != nil {
		return nil, err
	}
	return Checked(doc, meaning)
}

// Read is like Run, within ReadTimeout.
func (s *Slots) Read(ctx context.Context, verb string, meaning error, procedure Procedure) (json.RawMessage, error) {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	return s.Run(ctx, verb, meaning, procedure)
}

// InSlot runs a database call once a slot is free. The clients of management calls do not expect
// limits.ErrOverloaded, so a call that gets no slot fails as if the connection pool were exhausted.
func InSlot[T any](ctx context.Context, s *Slots, verb string, call func(context.Context) (T, error)) (result T, err error) {
	err = sqlcall.Holding(ctx, func(ctx context.Context) (func(), error) { return s.acquire(ctx, verb) }, func(ctx context.Context) error {
		result, err = call(ctx)
		return dbcall.Failed(verb, err)
	})
	return result, err
}

// Admitting returns a context in which each database call takes a slot of its own (sqlcall.Admitting).
func (s *Slots) Admitting(ctx context.Context, verb string) context.Context {
	return sqlcall.Admitting(ctx, func(ctx context.Context) (func(), error) { return s.acquire(ctx, verb) })
}

func (s *Slots) acquire(ctx context.Context, verb string) (func(), error) {
	if err := s.free.Acquire(ctx, verb); err != nil {
		return nil, fmt.Errorf("%w: %w", pgdb.ErrExhausted, err)
	}
	release, err := s.admit(ctx)
	if err == nil {
		return func() { release(); s.free.Release(verb) }, nil
	}
	s.free.Release(verb)
	if errors.Is(err, limits.ErrOverloaded) {
		err = fmt.Errorf("%w: %s", pgdb.ErrExhausted, err.Error())
	}
	return nil, err
}
