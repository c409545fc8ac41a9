package pgdb

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// This file keeps a commit that no synchronous standby has from counting as a success (invariant
// confirmed-commits).

// ErrStandbyWait means that commits wait for a synchronous standby. A call that fails with it has an
// unknown outcome: the primary has committed it, and a failover may take it back.
var ErrStandbyWait = errors.New("commits wait for a synchronous standby")

const (
	awaitStandbyCall = `SELECT queen.await_standby_v1()`

	// standbyWaitRoutine is the server's function that warns when its wait for a standby is cancelled.
	// The warning has no SQLSTATE of its own, and its text is translated.
	standbyWaitRoutine = "SyncRepWaitForLSN"
	// cancelledWaitKey is present in a connection's custom data after that warning.
	cancelledWaitKey = "queen.cancelled_wait"

	codeResolutionUnknown = "08007"
)

// noteCancelledWait is the notice handler of every connection. The warning is the only sign of a
// cancelled wait, because the statement itself succeeds.
func noteCancelledWait(conn *pgconn.PgConn, n *pgconn.Notice) {
	if n.Routine == standbyWaitRoutine {
		conn.CustomData()[cancelledWaitKey] = true
	}
}

// waitCancelled reports whether a commit on conn has stopped waiting for a standby since the last call.
func waitCancelled(conn *pgconn.PgConn) bool {
	_, found := conn.CustomData()[cancelledWaitKey]
	delete(conn.CustomData(), cancelledWaitKey)
	return found
}

// AwaitStandby waits until the synchronous standbys, if there are any, have all that conn has read.
// Call it within DB.Do, after a statement that may have found its work done by an earlier attempt.
func AwaitStandby(ctx context.Context, conn *pgx.Conn) error {
	_, err := conn.Exec(ctx, awaitStandbyCall)
	if err == nil {
		return nil
	}
	// The cause is not wrapped, because it may say that nothing was written, which is not true of the
	// statement before.
	unknown := &pgconn.PgError{Severity: "ERROR", Code: codeResolutionUnknown, Message: "the commit could not be confirmed"}
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
		unknown.Message += ": " + pg.Message
	}
	return unknown
}
