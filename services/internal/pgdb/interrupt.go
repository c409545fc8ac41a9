package pgdb

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"

	"github.com/queenmq/queen/services/internal/lifecycle"
)

// ErrAbandoned is a cause for cancelling the context of a statement whose server is not expected to
// respond. The call then returns at once, and the statement may still commit.
var ErrAbandoned = errors.New("the database is away")

const (
	// interrupterKey is where a connection's custom data has its interrupter.
	interrupterKey = "queen.interrupter"

	// cancelRequestWait is how long a cancel request has to pass through a pooler.
	cancelRequestWait = 500 * time.Millisecond

	// cancelStatement spares a statement that is too young to be the one in question, because the pooler
	// may have given the session to another client meanwhile.
	cancelStatement = `SELECT pg_catalog.pg_cancel_backend(a.pid) FROM pg_catalog.pg_stat_activity AS a
		WHERE pg_catalog.concat(a.pid, ' ', ` + serverStart + `) = $1 AND a.query_start < pg_catalog.now() - $2::pg_catalog.interval`
)

// interrupter ends a statement whose context has ended. It asks the server to cancel the statement
// and waits up to cancelGrace for the result, unless the cause is ErrAbandoned.
//
// A pooler may drop the cancel request, as RDS Proxy always does. If the statement goes on behind a
// pooler, the interrupter therefore cancels it with SQL from another connection.
type interrupter struct {
	db                *DB
	ask, drop, chosen ctxwatch.Handler
	session           string // the result of sessionID; always set behind a pooler
	stop              func() // ends the cancellation with SQL; nil if none is under way
}

func (db *DB) newInterrupter(conn *pgconn.PgConn) ctxwatch.Handler {
	i := &interrupter{
		db:   db,
		ask:  &pgconn.CancelRequestContextWatcherHandler{Conn: conn, DeadlineDelay: cancelGrace},
		drop: &pgconn.DeadlineContextWatcherHandler{Conn: conn.Conn()},
	}
	conn.CustomData()[interrupterKey] = i
	return i
}

func interrupterOf(conn *pgconn.PgConn) *interrupter {
	i, _ := conn.CustomData()[interrupterKey].(*interrupter)
	return i
}

// HandleCancel implements ctxwatch.Handler.
func (i *interrupter) HandleCancel(ctx context.Context) {
	if i.chosen = i.ask; errors.Is(context.Cause(ctx), ErrAbandoned) {
		i.chosen = i.drop
	}
	i.chosen.HandleCancel(ctx)
	if i.chosen == i.ask && i.session != "" && i.db.BehindPooler() {
		ctx, cancel := context.WithCancelCause(context.Background())
		var running sync.WaitGroup
		running.Go(func() { i.cancelWithSQL(ctx) })
		i.stop = func() { cancel(ErrAbandoned); running.Wait() }
	}
}

// HandleUnwatchAfterCancel implements ctxwatch.Handler.
func (i *interrupter) HandleUnwatchAfterCancel() {
	if i.stop != nil {
		i.stop()
		i.stop = nil
	}
	i.chosen.HandleUnwatchAfterCancel()
}

// cancelWithSQL ignores errors, because the server's statement timeout ends the statement anyway.
func (i *interrupter) cancelWithSQL(ctx context.Context) {
	if !lifecycle.Sleep(ctx, cancelRequestWait) {
		return
	}
	cc, err := i.db.connConfig()
	if err != nil {
		return
	}
	conn, err := pgconn.ConnectConfig(ctx, &cc.Config)
	if err != nil {
		return
	}
	defer closeConn(ctx, conn)
	conn.ExecParams(ctx, cancelStatement, [][]byte{[]byte(i.session), []byte(cancelRequestWait.String())}, nil, nil, nil).Read()
}
