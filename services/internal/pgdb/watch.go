package pgdb

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
)

const (
	// watchInterval is the pause between two checks of the server.
	watchInterval = time.Second
	// checkTimeout is how long the server has to respond to a check, and a standby to confirm a test commit.
	checkTimeout = 2 * time.Second
	// redialInterval is how often a new connection shows where the address leads, and whether logins
	// work. Open connections stay with a former primary that nobody has stopped.
	redialInterval = 10 * time.Second

	// testCommit also works on a connection without the session settings.
	testCommit = `SET client_min_messages = warning;` + awaitStandbyCall
)

// Watch checks the server every second until ctx ends, and searches for another while this one cannot
// commit. Without it, a change is noticed only when a connection is opened. It also ends the sessions
// of frozen processes. One call serves all pools that follow this one.
func (db *DB) Watch(ctx context.Context, log *slog.Logger) {
	// A shutdown does not wait for a silent server.
	checks, abandon := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abandon(nil)
	defer context.AfterFunc(ctx, func() { abandon(ErrAbandoned) })()
	w := &watcher{DB: db, log: log, dialed: time.Now(), swept: time.Now()}
	for lifecycle.Sleep(ctx, watchInterval) {
		w.check(checks)
		if ctx.Err() == nil {
			w.report(ctx)
		}
	}
}

// WaitsForStandby reports whether Watch has found that commits wait for a synchronous standby.
func (db *DB) WaitsForStandby() bool { return db.tracker.standbyWait.Load() }

// Health returns ErrStandbyWait while commits wait for a synchronous standby, and otherwise the result
// of Ping.
func (db *DB) Health(ctx context.Context) error {
	if db.WaitsForStandby() {
		return ErrStandbyWait
	}
	return db.Ping(ctx)
}

// watcher is the state of Watch. One goroutine owns it.
type watcher struct {
	*DB
	log    *slog.Logger
	dialed time.Time // when a connection was last opened
	swept  time.Time // when endStuckSessions last ran
	// searched is the number of changes at the last search. After another, the preferred endpoint may
	// be that of the old server.
	searched int64

	// The state at the last report.
	changes           int64
	waiting, rejected bool
}

// check uses a pooled connection while all is well, so that it needs no connection of its own.
func (w *watcher) check(ctx context.Context) {
	if time.Since(w.dialed) >= redialInterval {
		w.redial(ctx)
	}
	before := w.Changes()
	s, err := w.checkPooled(ctx)
	if err == nil && s.role == rolePrimary && !w.WaitsForStandby() && w.Changes() == w.searched {
		return
	}
	found, searchErr := acrossChanges(ctx, w.tracker, w.search)
	w.dialed, w.searched = time.Now(), w.Changes()
	if searchErr != nil {
		if err != nil && !errors.Is(err, ErrExhausted) {
			w.tracker.standbyWait.Store(false) // the server itself is away
		}
		return
	}
	defer closeConn(ctx, found.conn)
	if err == nil || w.searched != before {
		return
	}
	if errors.Is(err, ErrAbandoned) && !errors.Is(err, ErrExhausted) {
		// The server responds, but not on the old connections. Trying them one by one would take minutes.
		w.tracker.reconnect()
	}
	w.endStuckSessions(ctx, found.conn)
	_ = w.commit(ctx, found.conn, found.state) // the next check follows in a second
}

func (w *watcher) redial(ctx context.Context) {
	w.dialed = time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, checkTimeout, ErrAbandoned)
	defer cancel()
	if conn, err := w.Session(ctx); err == nil {
		closeConn(ctx, conn)
	}
}

func (w *watcher) checkPooled(ctx context.Context) (*serverState, error) {
	limited, cancel := context.WithTimeoutCause(ctx, checkTimeout, ErrAbandoned)
	defer cancel()
	pooled, err := w.acquire(limited, "watch")
	if err != nil {
		return nil, err
	}
	defer w.release(ctx, "watch", pooled)
	conn := pooled.Conn().PgConn()
	s, err := w.tracker.identify(limited, conn)
	if err != nil {
		closeConn(ctx, conn)
		return nil, errors.Join(err, context.Cause(limited))
	}
	w.endStuckSessions(ctx, conn)
	return s, w.commit(ctx, conn, s)
}

// commit finds out whether commits wait for a standby. The statistics views would not tell a role
// without privileges, and do not show a standby that is connected but stuck.
func (w *watcher) commit(ctx context.Context, conn *pgconn.PgConn, s *serverState) error {
	if !s.synchronous || s.role != rolePrimary {
		w.tracker.standbyWait.Store(false)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	_, err := conn.Exec(ctx, testCommit).ReadAll()
	if ctx.Err() != nil {
		closeConn(ctx, conn) // the cancel request may still be in transit
	}
	if err == nil {
		w.tracker.standbyWait.Store(waitCancelled(conn))
	}
	return err
}

// report logs what has changed since the last check.
func (w *watcher) report(ctx context.Context) {
	if changes := w.Changes(); changes != w.changes {
		w.changes = changes
		s := w.tracker.current()
		w.log.WarnContext(ctx, "the database has changed its server, timeline or role; connections and caches were renewed",
			slog.String(logging.KeyAddr, s.addr), slog.String(logging.KeyRole, string(s.role)), slog.Uint64(logging.KeyTimeline, s.timeline))
	}
	waiting := w.WaitsForStandby()
	if waiting && !w.waiting {
		w.log.ErrorContext(ctx, "commits wait for a synchronous standby, so no write is confirmed until replication resumes")
	} else if w.waiting && !waiting {
		w.log.InfoContext(ctx, "commits no longer wait for a synchronous standby")
	}
	loginErr := w.tracker.loginErr.Load()
	if loginErr != nil && !w.rejected {
		w.log.ErrorContext(ctx, "logins to the database fail, so only the open connections are used", logging.Err(*loginErr))
	} else if w.rejected && loginErr == nil {
		w.log.InfoContext(ctx, "logins to the database succeed again")
	}
	w.waiting, w.rejected = waiting, loginErr != nil
}
