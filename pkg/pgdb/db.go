package pgdb

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/pkg/lifecycle"
)

const (
	pingTimeout    = 5 * time.Second
	closeTimeout   = time.Second
	lifetimeJitter = 5 * time.Minute // so that a pool filled at once does not reconnect at once

	// planAttempts is how often a statement is sent whose functions are replaced
	// under it. One apply replaces many that call each other, each in its own
	// transaction: one statement was seen to meet three of them.
	planAttempts = 8
)

// DB is a pool of sessions to one database. It is safe for concurrent use.
type DB struct {
	cfg     Config
	conn    *pgx.ConnConfig
	pool    *pgxpool.Pool
	waiting atomic.Int64

	resets     resets
	rejections *rejections
	pooler     pooler

	errStatement, errAcquire, errConnect, errLate error // the causes of the deadlines
}

// Option adjusts a DB at Open.
type Option func(*pgxpool.Config)

// Open builds the pool. It does not need the server to be up: the first use
// connects.
func Open(ctx context.Context, cfg Config, opts ...Option) (*DB, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Resolve()
	cc, err := cfg.connConfig()
	if err != nil {
		return nil, fmt.Errorf("prepare connection settings: %w", err)
	}
	pc, err := blankPoolConfig()
	if err != nil {
		return nil, fmt.Errorf("prepare pool settings: %w", err)
	}
	pc.ConnConfig = cc
	pc.MaxConns = int32(cfg.PoolSize)
	pc.MaxConnLifetimeJitter = lifetimeJitter
	pc.PingTimeout = pingTimeout
	limit, _ := cfg.limits()
	db := &DB{
		cfg: cfg, conn: cc, rejections: &rejections{},
		errStatement: fmt.Errorf("statement deadline of %s: %w", limit, context.DeadlineExceeded),
		errAcquire:   fmt.Errorf("no connection within %s: %w", cfg.acquireTimeout(), context.DeadlineExceeded),
		errLate:      fmt.Errorf("no connection in the time that was left: %w", context.DeadlineExceeded),
		errConnect:   fmt.Errorf("no new connection within %s: %w", connectTimeout, context.DeadlineExceeded),
	}
	pc.BeforeConnect, pc.AfterConnect = db.beforeConnect, db.afterConnect
	for _, o := range opts {
		o(pc)
	}
	if db.pool, err = pgxpool.NewWithConfig(ctx, pc); err != nil {
		return nil, fmt.Errorf("build the pool: %w", err)
	}
	return db, nil
}

// beforeConnect holds the pool back from a server or a pooler that has no room.
func (db *DB) beforeConnect(context.Context, *pgx.ConnConfig) error {
	if limit := db.pooler.limit(); limit > 0 && db.open() >= limit {
		return errPoolerFull
	}
	return db.rejections.admit(time.Now())
}

func (db *DB) afterConnect(ctx context.Context, conn *pgx.Conn) error {
	db.rejections.over()
	if err := db.pooler.admit(ctx, conn.PgConn(), db.open); err != nil {
		return err
	}
	return db.prepareSession(ctx, conn)
}

// open is the number of established connections of the pool.
func (db *DB) open() int32 {
	s := db.pool.Stat()
	return s.AcquiredConns() + s.IdleConns()
}

// Close closes every session and waits for those in use.
func (db *DB) Close() { db.pool.Close() }

// Config is what the pool was opened with.
func (db *DB) Config() Config { return db.cfg }

// Session opens a connection of its own, outside the pool, with the settings of
// a pooled one: for session-scoped locks. The caller closes it.
func (db *DB) Session(ctx context.Context) (*pgx.Conn, error) {
	conn, err := pgx.ConnectConfig(ctx, db.conn.Copy())
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	if err := db.prepareSession(ctx, conn); err != nil {
		closeConn(ctx, conn)
		return nil, err
	}
	return conn, nil
}

// Do runs one named piece of work on one connection under the statement
// deadline. When the deadline passes or ctx ends, the server is told to cancel
// and the connection is closed, never recycled; the error then is
// context.DeadlineExceeded or context.Canceled as well as the server's answer.
// The error is ErrPool when no connection could be had, or the cause, wrapped
// with name.
//
// fn must be one statement or one transaction, and start from nothing: it is
// called again, on another attempt, when a function it uses was replaced under
// it and the server has therefore aborted it.
func (db *DB) Do(ctx context.Context, name string, fn func(ctx context.Context, conn *pgx.Conn) error) error {
	return again(ctx, name, func(ctx context.Context) error { return db.try(ctx, fn) })
}

// DoOn is Do on a session of the caller's own. One that ran into the server's
// statement_timeout stays open: whoever holds a lock by it decides what to do. Any
// other end, by the deadline, by ctx, or of the server's, closes it.
func (db *DB) DoOn(ctx context.Context, conn *pgx.Conn, name string, fn func(ctx context.Context, conn *pgx.Conn) error) error {
	return again(ctx, name, func(ctx context.Context) error { return db.run(ctx, conn, fn, ownSuspect) })
}

// again makes the attempts of a named piece of work.
func again(ctx context.Context, name string, try func(ctx context.Context) error) error {
	ctx = context.WithValue(ctx, nameKey{}, name)
	var err error
	for range planAttempts {
		err = try(ctx)
		if !planInvalidated(err) || ctx.Err() != nil {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func (db *DB) try(ctx context.Context, fn func(ctx context.Context, conn *pgx.Conn) error) error {
	conn, err := db.acquire(ctx)
	if err != nil {
		return err
	}
	defer db.release(ctx, conn)
	if db.cfg.ServerEnds {
		return db.run(ctx, conn.Conn(), fn, sessionSuspect)
	}
	return db.run(ctx, conn.Conn(), fn, suspect)
}

// release returns a connection to the pool, or to a pooler that has too few.
func (db *DB) release(ctx context.Context, conn *pgxpool.Conn) {
	if limit := db.pooler.limit(); limit > 0 && db.open() > limit {
		closeConn(ctx, conn.Conn())
	}
	conn.Release()
}

// run makes one attempt on a connection, and closes it when it must not be used again.
func (db *DB) run(
	ctx context.Context, conn *pgx.Conn, fn func(ctx context.Context, conn *pgx.Conn) error, suspect func(error) bool,
) error {
	limit, _ := db.cfg.limits()
	ctx, cancel := context.WithTimeoutCause(ctx, limit, db.errStatement)
	defer cancel()
	err := fn(ctx, conn)
	if sqlState(err) == codeReadOnly && db.resets.due(time.Now()) {
		// The primary was demoted: every session of the pool is on it.
		db.pool.Reset()
	}
	switch {
	case ctx.Err() != nil:
		// Also without an error: a cancel request may still be on its way to
		// the session, and would hit whatever it does next.
		closeConn(ctx, conn)
		if err != nil {
			return ended(ctx, err)
		}
	case suspect(err):
		closeConn(ctx, conn)
	case planInvalidated(err) && !conn.IsClosed():
		_ = conn.DeallocateAll(ctx)
	}
	return err
}

type untilKey struct{}

// Until has the calls of a context wait for a connection no longer than until a deadline, or
// than connecting may take where that is later. Unlike the context's own deadline it ends no
// statement, and so leaves no outcome unknown.
func Until(ctx context.Context, deadline time.Time) context.Context {
	return context.WithValue(ctx, untilKey{}, deadline)
}

// timeout is how long a connection is waited for. A short limit is meant to turn callers
// away from a busy pool, not to fail the first ones of a server that is slow to let them in.
func (db *DB) timeout(ctx context.Context) (limit time.Duration, cause error) {
	if limit = db.cfg.acquireTimeout(); limit < connectTimeout {
		if s := db.pool.Stat(); s.TotalConns() < s.MaxConns() {
			return connectTimeout, db.errConnect
		}
	}
	if deadline, ok := ctx.Value(untilKey{}).(time.Time); ok {
		if left := max(time.Until(deadline), connectTimeout); left < limit {
			return left, db.errLate
		}
	}
	return limit, db.errAcquire
}

func (db *DB) acquire(ctx context.Context) (*pgxpool.Conn, error) {
	limit, cause := db.timeout(ctx)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, cause)
	defer cancel()
	waiting := db.waiting.Add(1)
	defer db.waiting.Add(-1)
	if most := db.cfg.MaxWaiting; most > 0 && waiting > int64(most) {
		return nil, fmt.Errorf("%w: %d callers are waiting", ErrExhausted, most)
	}
	conn, err := db.take(ctx)
	if err == nil {
		return conn, nil
	}
	if ctx.Err() != nil {
		err = ended(ctx, err)
		if s := db.pool.Stat(); s.AcquiredConns() >= s.MaxConns() {
			return nil, fmt.Errorf("%w: %w", ErrExhausted, err)
		}
	}
	return nil, fmt.Errorf("%w: %w", ErrPool, err)
}

// take gets a connection of the pool, an idle or a new one. A pool that has some and is
// refused more is as large as the server or its pooler lets it be: then one of those is waited for.
func (db *DB) take(ctx context.Context) (*pgxpool.Conn, error) {
	for {
		conn, err := db.pool.Acquire(ctx)
		if err == nil {
			return conn, nil
		}
		db.rejections.note(err, time.Now())
		full := sqlState(err) == codeTooMany || errors.Is(err, errPoolerFull)
		if !full || db.open() == 0 || !lifecycle.Sleep(ctx, sharePause) {
			return nil, err
		}
	}
}

// closeConn says goodbye to the server, within a limit of its own because ctx
// may have ended. A closed connection is destroyed on release, not recycled.
func closeConn(ctx context.Context, conn interface{ Close(context.Context) error }) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	_ = conn.Close(ctx)
}

// Ping makes a real round trip.
func (db *DB) Ping(ctx context.Context) error {
	return db.Do(ctx, "ping", func(ctx context.Context, conn *pgx.Conn) error { return conn.Ping(ctx) })
}

// Stat is a snapshot of the pool.
type Stat struct {
	Size, Idle, InUse, Max int
	Waiting                int           // callers that want a connection right now
	Waits                  int64         // acquisitions that found none idle, since the start
	WaitTime               time.Duration // what those waited altogether
}

// Stat reads the pool's state.
func (db *DB) Stat() Stat {
	s := db.pool.Stat()
	return Stat{
		Size: int(s.TotalConns()), Idle: int(s.IdleConns()), InUse: int(s.AcquiredConns()), Max: int(s.MaxConns()),
		Waiting: int(db.waiting.Load()), Waits: s.EmptyAcquireCount(), WaitTime: s.EmptyAcquireWaitTime(),
	}
}
