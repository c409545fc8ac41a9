package store

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// This file limits how long calls wait for a cursor, which queen.ack keeps locked for as long as an
// application's transaction lasts (invariant application-delays-one-cursor).

type cursorWaitKey struct{}

// WithCursorWait returns a context in which AckItems, AckWhole, Transaction and StreamCycle wait at
// most d for a cursor, and then fail with ErrLocked. d must be at least a millisecond.
func WithCursorWait(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, cursorWaitKey{}, d)
}

// scanAck is sqlcall.Caller.Row for a call that locks only cursors, and is a SELECT without further clauses. The
// server evaluates the added condition first, which is cheaper than a second statement.
func (s *Store) scanAck(ctx context.Context, name, call string, args []any, dest any) error {
	wait, ok := ctx.Value(cursorWaitKey{}).(time.Duration)
	if !ok {
		return sqlcall.ForAll(s.db).Row(ctx, name, call, args, dest)
	}
	call += ` WHERE set_config('lock_timeout', $` + strconv.Itoa(len(args)+1) + `::bigint::text, TRUE) IS NOT NULL`
	return sqlcall.MarkLocked(sqlcall.ForAll(s.db).Row(ctx, name, call, append(slices.Clip(args), wait.Milliseconds()), dest))
}

// ackJSON is scanAck for a call that returns one JSON value.
func (s *Store) ackJSON(ctx context.Context, name, call string, args ...any) (json.RawMessage, error) {
	var out []byte
	err := s.scanAck(ctx, name, call, args, &out)
	return out, err
}

// cursorsLastJSON is c.JSON for a call that locks the given cursors after other rows
// (log_await_cursors_v1).
func cursorsLastJSON(ctx context.Context, c sqlcall.Caller, name string, tenant uuid.UUID, cursors []CursorKey, call string, args ...any) (json.RawMessage, error) {
	wait, ok := ctx.Value(cursorWaitKey{}).(time.Duration)
	if !ok || len(cursors) == 0 {
		return c.JSON(ctx, name, call, args...)
	}
	pids, groups := cursorColumns(cursors)
	limit := sqlcall.LockLimit{Query: `SELECT queen.log_await_cursors_v1($1, $2, $3, $4)`, Args: []any{tenant, pids, groups, wait.Milliseconds()}}
	var out []byte
	err := c.RowAfter(ctx, limit, name, call, args, &out)
	return out, err
}

func cursorColumns(at []CursorKey) (pids []uuid.UUID, groups []string) {
	pids, groups = make([]uuid.UUID, len(at)), make([]string, len(at))
	for i, k := range at {
		pids[i], groups[i] = k.PartitionID, k.Group
	}
	return pids, groups
}
