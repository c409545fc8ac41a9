package pgdb

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/logging"
)

// stuckInterval is the pause between two searches for stuck sessions.
const stuckInterval = 3 * time.Second

// endStuck recognises the sessions of services by their role and by the version in a procedure's name,
// because a URL can set any application name. Neither pg_dump nor queen.send and queen.ack match.
const endStuck = `SELECT pg_catalog.concat('pid ', a.pid, ', application ', a.application_name), pg_catalog.pg_terminate_backend(a.pid)
	FROM pg_catalog.pg_stat_activity AS a
	WHERE a.datname = pg_catalog.current_database() AND a.usename = SESSION_USER
	  AND a.state = 'active' AND a.wait_event IN ('ClientWrite', 'ClientRead')
	  AND a.query_start < pg_catalog.now() - INTERVAL '%d milliseconds' AND a.query ~ 'queen(_streams)?[.][a-z_]+_v[0-9]+[(]'`

// endStuckSessions ends the sessions that have passed the statement timeout and wait for their client
// (invariant connection-timeouts). PostgreSQL cancels no statement in that state. tcp_user_timeout covers
// only writes, and not those to a Unix socket or on every platform.
//
// A failure is ignored. A server may withhold these functions, and the next check notices a lost connection.
func (w *watcher) endStuckSessions(ctx context.Context, conn *pgconn.PgConn) {
	if time.Since(w.swept) < stuckInterval {
		return
	}
	w.swept = time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, checkTimeout, ErrAbandoned)
	defer cancel()
	limit := max(clientSilence, w.cfg.StatementDeadline())
	results, err := conn.Exec(ctx, fmt.Sprintf(endStuck, limit.Milliseconds())).ReadAll()
	if err != nil {
		return
	}
	for _, row := range results[0].Rows {
		w.log.WarnContext(ctx, "ended a session whose process has stopped responding in the middle of a statement",
			slog.String(logging.KeySessions, string(row[0])))
	}
}
