package sqlcall

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/lifecycle"
)

// This file limits how long calls wait for a lock, which an application keeps for as long as its
// transaction lasts (invariant application-delays-one-cursor).

// ErrLocked means that a call stopped waiting for a lock, and changed nothing.
var ErrLocked = errors.New("locked by another transaction")

const (
	// yieldTimeout is how long a Yielding call is repeated, unless the statement timeout is shorter.
	yieldTimeout = 30 * time.Second
	// firstWait is the wait of the first attempt. It is enough for most locks that a service holds.
	firstWait = 20 * time.Millisecond
	// LongWait is enough for the usual transactions of applications. One attempt at a time waits so long,
	// and the others for shortWait.
	LongWait  = 500 * time.Millisecond
	shortWait = 2 * time.Millisecond
)

// Yielding returns a Caller whose Row holds no connection, no other lock and no slot of Holding while another
// transaction keeps a lock for long. An attempt that has to wait is rolled back, and repeated after a pause. The
// call fails with ErrLocked after yieldTimeout.
func (c Caller) Yielding() Caller { return c.YieldingFor(yieldTimeout) }

// YieldingFor is Yielding with another timeout. Unless that is positive, the Caller does not yield.
func (c Caller) YieldingFor(timeout time.Duration) Caller {
	c.yields = timeout
	return c
}

func (c Caller) rowYielding(ctx context.Context, name, query string, args []any, dest ...any) error {
	began := time.Now()
	try := func(wait time.Duration) error { return c.RowWaiting(ctx, wait, name, query, args, dest...) }
	err := try(firstWait)
	for attempt, waited := 0, firstWait; errors.Is(err, ErrLocked); attempt++ {
		deadline := began.Add(min(c.yields, time.Duration(c.db.Config().StatementTimeout)*time.Millisecond))
		// Those that the attempt held up get twice its time.
		if !yield(ctx, max(2*waited, lifecycle.Backoff(attempt, firstWait, 2*LongWait)), deadline) {
			break
		}
		if waited = shortWait; c.db.LongWait.TryLock() {
			waited = LongWait
		}
		if err = try(waited); waited == LongWait {
			c.db.LongWait.Unlock()
		}
	}
	return err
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

// LimitLockWaits ends a SELECT that has no further clauses, and that its caller repeats without a slot after a lock timeout.
// The limit is above the usual wait for a row that many transactions write. The server evaluates the condition first.
const LimitLockWaits = ` WHERE (SELECT set_config('lock_timeout', '250ms', TRUE)) IS NOT NULL`

// MarkLocked wraps the error of a lock timeout in ErrLocked.
func MarkLocked(err error) error {
	if Locked(err) {
		return fmt.Errorf("%w: %w", ErrLocked, err)
	}
	return err
}
