package store

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// This file limits how long calls wait for a cursor, which queen.ack keeps locked for as long as an
// application's transaction lasts (invariant application-delays-one-cursor).

// lockingCursors makes a call that locks only cursors, and decodes its JSON result into dest. The call must be a SELECT without
// further clauses. The server evaluates the added condition first, which is cheaper than a second statement.
func (s *Store) lockingCursors(ctx context.Context, name string, wait time.Duration, dest any, call string, args ...any) error {
	call += ` WHERE set_config('lock_timeout', $` + strconv.Itoa(len(args)+1) + `::bigint::text, TRUE) IS NOT NULL`
	text, err := sqlcall.ForAll(s.db).JSON(ctx, name, call, append(args, wait.Milliseconds())...)
	if err != nil {
		return sqlcall.MarkLocked(err)
	}
	if err := json.Unmarshal(text, dest); err != nil {
		return fmt.Errorf("%s: %w: %w", name, sqlcall.ErrUnreadable, err)
	}
	return nil
}

// cursorsLastJSON is c.JSON for a call that locks the given cursors after other rows
// (log_await_cursors_v1).
func cursorsLastJSON(ctx context.Context, c sqlcall.Caller, name string, tenant uuid.UUID, cursors []CursorKey, wait time.Duration, call string, args ...any) ([]byte, error) {
	if wait == 0 || len(cursors) == 0 {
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
