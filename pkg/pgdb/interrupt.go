package pgdb

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
)

// ErrAbandoned is a cause for cancelling the context of a statement whose server is not expected to
// respond. The call then returns at once, and the statement may still commit.
var ErrAbandoned = errors.New("the database is away")

// interrupter ends a statement whose context has ended. It asks the server to cancel the statement
// and waits up to cancelGrace for the result, unless the cause is ErrAbandoned.
type interrupter struct {
	ask, drop, chosen ctxwatch.Handler
}

func newInterrupter(conn *pgconn.PgConn) *interrupter {
	return &interrupter{
		ask:  &pgconn.CancelRequestContextWatcherHandler{Conn: conn, DeadlineDelay: cancelGrace},
		drop: &pgconn.DeadlineContextWatcherHandler{Conn: conn.Conn()},
	}
}

// HandleCancel implements ctxwatch.Handler.
func (i *interrupter) HandleCancel(ctx context.Context) {
	if i.chosen = i.ask; errors.Is(context.Cause(ctx), ErrAbandoned) {
		i.chosen = i.drop
	}
	i.chosen.HandleCancel(ctx)
}

// HandleUnwatchAfterCancel implements ctxwatch.Handler.
func (i *interrupter) HandleUnwatchAfterCancel() { i.chosen.HandleUnwatchAfterCancel() }
