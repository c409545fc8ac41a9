package store

import (
	"context"
	"fmt"
	"slices"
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

// pushAndAck calls a function that stores segments and then locks cursors. Its arguments are args, the limit on the wait for a
// cursor, and the columns of the segments. The call is repeated without partition ids if one of them is stale.
func pushAndAck(ctx context.Context, caller sqlcall.Caller, name, call string, segs []PushSegment, wait time.Duration, args ...any) ([]byte, error) {
	if wait > 0 {
		call += sqlcall.LimitLockWaits // an application may also hold a key, a timer or a new queue
	}
	try := func(known bool) ([]byte, error) {
		c := newPushColumns(segs, known)
		columns := []any{c.queues, c.partitions, c.counts, c.hashes, c.verified, c.blobs, c.pids, c.windows, c.suspectSegs, c.suspectBases}
		return caller.JSON(ctx, name, call, slices.Concat(args, []any{wait.Milliseconds()}, columns)...)
	}
	text, err := try(true)
	if vanished(err) && anyKnown(segs) {
		text, err = try(false)
	}
	return text, sqlcall.MarkLocked(err)
}

func cursorColumns(at []CursorKey) (pids []uuid.UUID, groups []string) {
	pids, groups = make([]uuid.UUID, len(at)), make([]string, len(at))
	for i, k := range at {
		pids[i], groups[i] = k.PartitionID, k.Group
	}
	return pids, groups
}
