package sqlcall

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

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
	// The wait of one attempt doubles from operatorWaitMin, which is short because the attempt holds other rows.
	operatorWaitMin = 100 * time.Millisecond
	// OperatorWaitMax is the longest wait of one attempt. It is enough for the usual transactions of applications.
	OperatorWaitMax = 500 * time.Millisecond
)

// Operation is a confirmed Row for an operator's call that waits for cursors while it holds other locks.
// An attempt that has to wait is rolled back, and the next one follows after twice as long. The call
// fails with ErrLocked after OperatorLockTimeout.
func (c Caller) Operation(ctx context.Context, name, query string, args []any, dest ...any) error {
	deadline := time.Now().Add(OperatorLockTimeout)
	for wait := operatorWaitMin; ; wait = min(2*wait, OperatorWaitMax) {
		err := c.Confirmed().RowWaiting(ctx, wait, name, query, args, dest...)
		if !errors.Is(err, ErrLocked) || time.Until(deadline) < 3*wait || !lifecycle.Sleep(ctx, 2*wait) {
			return err
		}
	}
}

// OperationJSON is Operation for a call that returns one JSON value.
func (c Caller) OperationJSON(ctx context.Context, name, query string, args ...any) (json.RawMessage, error) {
	var doc []byte
	err := c.Operation(ctx, name, query, args, &doc)
	return doc, err
}

// RowWaiting is Row with a limit on each wait for a lock, in one transaction and one round trip.
func (c Caller) RowWaiting(ctx context.Context, wait time.Duration, name, query string, args []any, dest ...any) error {
	return MarkLocked(c.Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		var batch pgx.Batch
		batch.Queue(`SELECT set_config('lock_timeout', $1::bigint::text, TRUE)`, wait.Milliseconds())
		batch.Queue(query, args...).QueryRow(func(row pgx.Row) error { return row.Scan(dest...) })
		return conn.SendBatch(ctx, &batch).Close()
	}))
}

// MarkLocked wraps the error of a lock timeout in ErrLocked.
func MarkLocked(err error) error {
	if Locked(err) {
		return fmt.Errorf("%w: %w", ErrLocked, err)
	}
	return err
}
