package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/lifecycle"
)

// This file limits how long calls wait for a cursor, which queen.ack keeps locked for as long as an
// application's transaction lasts (invariant application-delays-one-cursor).

// ErrLocked means that a call stopped waiting for a lock, and changed nothing.
var ErrLocked = errors.New("locked by another transaction")

const (
	// OperatorLockTimeout is how long an operator's call is repeated while it meets locks.
	OperatorLockTimeout = 30 * time.Second
	// The wait of one attempt doubles between these bounds. The first is short, because the attempt
	// holds other rows. Later ones are long enough for the usual transactions of applications.
	operatorWaitMin = 100 * time.Millisecond
	operatorWaitMax = 500 * time.Millisecond
)

type cursorWaitKey struct{}

// WithCursorWait returns a context in which AckItems, AckWhole, Transaction and StreamCycle wait at
// most d for a cursor, and then fail with ErrLocked. d must be at least a millisecond.
func WithCursorWait(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, cursorWaitKey{}, d)
}

// scanAck is scanOne for a call that locks only cursors, and is a SELECT without further clauses. The
// server evaluates the added condition first, which is cheaper than a second statement.
func (s *Store) scanAck(ctx context.Context, name, call string, args []any, dest any) error {
	wait, ok := ctx.Value(cursorWaitKey{}).(time.Duration)
	if !ok {
		return s.scanOne(ctx, name, call, args, dest)
	}
	call += ` WHERE set_config('lock_timeout', $` + strconv.Itoa(len(args)+1) + `::bigint::text, TRUE) IS NOT NULL`
	return markLocked(s.scanOne(ctx, name, call, append(slices.Clip(args), wait.Milliseconds()), dest))
}

// ackJSON is scanAck for a call that returns one JSON value.
func (s *Store) ackJSON(ctx context.Context, name, call string, args ...any) (RawJSON, error) {
	var out []byte
	err := s.scanAck(ctx, name, call, args, &out)
	return out, err
}

// cursorsLastJSON is rawJSON for a call that locks the given cursors after other rows
// (log_await_cursors_v1).
func (s *Store) cursorsLastJSON(ctx context.Context, name string, tenant uuid.UUID, cursors []CursorKey, call string, args ...any) (RawJSON, error) {
	wait, ok := ctx.Value(cursorWaitKey{}).(time.Duration)
	if !ok || len(cursors) == 0 {
		return s.rawJSON(ctx, name, call, args...)
	}
	pids, groups := cursorColumns(cursors)
	limit := lockLimit{`SELECT queen.log_await_cursors_v1($1, $2, $3, $4)`, []any{tenant, pids, groups, wait.Milliseconds()}}
	var out []byte
	err := s.scanLimited(ctx, name, limit, call, args, &out)
	return out, err
}

// scanOperation is scanOne for an operator's call that waits for cursors while it holds other locks.
// On a Store that serves requests, an attempt that has to wait is rolled back, and the next one follows
// after twice as long. The call fails with ErrLocked after OperatorLockTimeout.
func (s *Store) scanOperation(ctx context.Context, name, call string, args []any, dest ...any) error {
	if s = s.confirmed(); !s.strict {
		return s.scanOne(ctx, name, call, args, dest...)
	}
	deadline := time.Now().Add(OperatorLockTimeout)
	for wait := operatorWaitMin; ; wait = min(2*wait, operatorWaitMax) {
		limit := lockLimit{`SELECT set_config('lock_timeout', $1::bigint::text, TRUE)`, []any{wait.Milliseconds()}}
		err := s.scanLimited(ctx, name, limit, call, args, dest...)
		if !errors.Is(err, ErrLocked) || time.Until(deadline) < 3*wait || !lifecycle.Sleep(ctx, 2*wait) {
			return err
		}
	}
}

// operationJSON is scanOperation for a call that returns one JSON value.
func (s *Store) operationJSON(ctx context.Context, name, call string, args ...any) (RawJSON, error) {
	var out []byte
	err := s.scanOperation(ctx, name, call, args, &out)
	return out, err
}

// lockLimit is a statement that limits the lock waits of the rest of its transaction.
type lockLimit struct {
	call string
	args []any
}

// scanLimited is scanOne after limit, in one transaction and one round trip.
func (s *Store) scanLimited(ctx context.Context, name string, limit lockLimit, call string, args []any, dest ...any) error {
	return markLocked(s.db.Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		var batch pgx.Batch
		batch.Queue(limit.call, limit.args...)
		batch.Queue(call, args...).QueryRow(func(row pgx.Row) error { return row.Scan(dest...) })
		return conn.SendBatch(ctx, &batch).Close()
	}))
}

func markLocked(err error) error {
	if Locked(err) {
		return fmt.Errorf("%w: %w", ErrLocked, err)
	}
	return err
}

func cursorColumns(at []CursorKey) (pids []uuid.UUID, groups []string) {
	pids, groups = make([]uuid.UUID, len(at)), make([]string, len(at))
	for i, k := range at {
		pids[i], groups[i] = k.PartitionID, k.Group
	}
	return pids, groups
}
