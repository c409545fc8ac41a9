package pgdb

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/internal/shares"
)

const (
	pingTimeout  = 5 * time.Second
	closeTimeout = time.Second

	// lifetime is the age at which a pooled connection is replaced. Its custom data has that time
	// under expiryKey.
	lifetime       = time.Hour
	expiryKey      = "queen.expiry"
	lifetimeJitter = 5 * time.Minute // keeps connections opened together from expiring together

	// planAttempts is the maximum number of attempts for a statement whose functions are replaced
	// concurrently. A schema upgrade replaces many functions that call each other, each in its own
	// transaction, so one statement can be aborted once for each. The pop of a queue uses about a dozen.
	planAttempts = 16
)

// DB is a pool of sessions to one database. It is safe for concurrent use.
type DB struct {
	// LongWait is held by the one call that may wait long for a lock in the database. Take it only with TryLock.
	LongWait sync.Mutex

	cfg     Config
	conn    *pgx.ConnConfig
	pool    *pgxpool.Pool
	shares  *shares.Set // of the connections, by the name of the call
	waiting atomic.Int64

	resets  resetThrottle
	backoff *connectBackoff
	pooler  pooler
	tracker *tracker

	errStatement, errAcquire, errConnect, errLate error // context causes of the timeouts
}

// Option adjusts a DB at Open.
type Option func(*pgxpool.Config)

// Open creates the pool. It connects on first use, so the server does not have to be up.
func Open(ctx context.Context, cfg Config, opts ...Option) (*DB, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Resolve()
	pc, err := cfg.poolConfig()
	if err != nil {
		return nil, fmt.Errorf("prepare connection settings: %w", err)
	}
	pc.MaxConns = int32(cfg.PoolSize)
	pc.MaxConnLifetime = 0 // release enforces the lifetime
	pc.PingTimeout = pingTimeout
	limit, _ := cfg.limits()
	places := math.MaxInt
	if cfg.Shared {
		places = cfg.PoolSize
	}
	db := &DB{
		cfg: cfg, conn: pc.ConnConfig, backoff: &connectBackoff{}, shares: shares.New(places),
		errStatement: fmt.Errorf("statement deadline of %s: %w", limit, context.DeadlineExceeded),
		errAcquire:   fmt.Errorf("no connection within %s: %w", cfg.acquireTimeout(), context.DeadlineExceeded),
		errLate:      fmt.Errorf("no connection before the deadline: %w", context.DeadlineExceeded),
		errConnect:   fmt.Errorf("no new connection within %s: %w", connectTimeout, context.DeadlineExceeded),
	}
	db.shares.MaxWaiting = cfg.MaxWaiting
	db.tracker = newTracker()
	db.tracker.oneCell = cfg.OneCell
	if cfg.Follows != nil {
		db.tracker = cfg.Follows.tracker
	}
	pc.BeforeConnect, pc.AfterConnect = db.beforeConnect, db.afterConnect
	for _, o := range opts {
		o(pc)
	}
	if db.pool, err = pgxpool.NewWithConfig(ctx, pc); err != nil {
		return nil, fmt.Errorf("build the pool: %w", err)
	}
	db.tracker.add(db)
	return db, nil
}

// connConfig returns the configuration for a new connection outside the pool.
func (db *DB) connConfig() (*pgx.ConnConfig, error) {
	cc := db.conn.Copy()
	return cc, db.complete(cc)
}

// complete adds to a configuration what may change from one connection to the next.
func (db *DB) complete(cc *pgx.ConnConfig) error {
	if err := db.cfg.loadCredentials(&cc.Config); err != nil {
		return err
	}
	cc.BuildContextWatcherHandler = db.newInterrupter
	db.tracker.attach(&cc.Config)
	return nil
}

// beforeConnect blocks new connections while the server or pooler rejects them.
func (db *DB) beforeConnect(_ context.Context, cc *pgx.ConnConfig) error {
	if limit := db.pooler.limit(); limit > 0 && db.open() >= limit {
		return errPoolerFull
	}
	if err := db.backoff.admit(time.Now()); err != nil {
		return err
	}
	return db.complete(cc)
}

func (db *DB) afterConnect(ctx context.Context, conn *pgx.Conn) error {
	db.backoff.reset()
	db.tracker.noteLogin(nil)
	conn.PgConn().CustomData()[expiryKey] = time.Now().Add(lifetime + rand.N(lifetimeJitter))
	if err := db.pooler.admit(ctx, conn.PgConn(), db.open); err != nil {
		return err
	}
	return db.prepareSession(ctx, conn)
}

// open returns the number of established connections in the pool.
func (db *DB) open() int32 {
	s := db.pool.Stat()
	return s.AcquiredConns() + s.IdleConns()
}

// Close closes every session and waits for those in use.
func (db *DB) Close() { db.pool.Close() }

// Reconnect replaces all pooled sessions, unless it has just done so. Those in use are closed when
// they are released.
func (db *DB) Reconnect() {
	if db.resets.due(time.Now()) {
		db.pool.Reset()
	}
}

// Config returns the configuration that the pool was opened with.
func (db *DB) Config() Config { return db.cfg }

// Session opens a dedicated connection outside the pool, with the same settings as a pooled one.
// Use it for session-scoped locks. The caller must close it.
func (db *DB) Session(ctx context.Context) (*pgx.Conn, error) {
	conn, err := acrossChanges(ctx, db.tracker, db.openSession)
	db.tracker.noteLogin(err)
	return conn, err
}

func (db *DB) openSession(ctx context.Context) (*pgx.Conn, error) {
	cc, err := db.connConfig()
	if err != nil {
		return nil, err
	}
	conn, err := pgx.ConnectConfig(ctx, cc)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	if err := db.prepareSession(ctx, conn); err != nil {
		closeConn(ctx, conn)
		return nil, err
	}
	return conn, nil
}

// Do runs fn on a pooled connection under the statement timeout. If the timeout expires or ctx
// ends, Do cancels the statement on the server and closes the connection. The error then wraps
// context.DeadlineExceeded or context.Canceled as well as the server's error. If no connection is
// available, the error wraps ErrPool. Every error is prefixed with name.
//
// fn must run one statement or one transaction and keep no state between calls. Do calls it again
// if the server aborted it because a function that it uses was replaced concurrently.
func (db *DB) Do(ctx context.Context, name string, fn func(ctx context.Context, conn *pgx.Conn) error) error {
	return db.DoFor(ctx, [16]byte{}, name, fn)
}

// DoFor is Do for a call of one tenant.
func (db *DB) DoFor(ctx context.Context, tenant [16]byte, name string, fn func(ctx context.Context, conn *pgx.Conn) error) error {
	share := name
	if db.cfg.ByTenant {
		share += string(tenant[:])
	}
	return withRetries(ctx, name, func(ctx context.Context) error { return db.try(ctx, share, fn) })
}

// DoOn is like Do, but runs on the caller's session. The session stays open after the server's
// statement_timeout, because it may hold a lock that the caller wants to keep. It is closed if the
// client-side timeout expires, ctx ends or the server fails.
func (db *DB) DoOn(ctx context.Context, conn *pgx.Conn, name string, fn func(ctx context.Context, conn *pgx.Conn) error) error {
	return withRetries(ctx, name, func(ctx context.Context) error { return db.run(ctx, conn, fn, ownSuspect) })
}

// withRetries calls try, and repeats it while it fails because of an invalidated plan.
func withRetries(ctx context.Context, name string, try func(ctx context.Context) error) error {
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

func (db *DB) try(ctx context.Context, name string, fn func(ctx context.Context, conn *pgx.Conn) error) error {
	conn, err := db.acquire(ctx, name)
	if err != nil {
		if other := db.cfg.Follows; other != nil && loginRejected(err) && db.open() == 0 {
			return other.try(ctx, name, fn)
		}
		return err
	}
	defer db.release(ctx, name, conn)
	if err := db.tracker.checkUnchanged(ctx); err != nil {
		return err
	}
	if db.cfg.ServerEnds {
		return db.run(ctx, conn.Conn(), fn, sessionSuspect)
	}
	return db.run(ctx, conn.Conn(), fn, suspect)
}

// run makes one attempt on a connection, and closes the connection if it is unsafe to reuse.
func (db *DB) run(
	ctx context.Context, conn *pgx.Conn, fn func(ctx context.Context, conn *pgx.Conn) error, suspect func(error) bool,
) error {
	limit, _ := db.cfg.limits()
	ctx, cancel := context.WithTimeoutCause(ctx, limit, db.errStatement)
	defer cancel()
	err := fn(ctx, conn)
	if waitCancelled(conn.PgConn()) {
		err = ErrStandbyWait
	}
	if SQLState(err) == codeReadOnly {
		// The primary was demoted, and all pooled sessions are connected to it.
		db.Reconnect()
	}
	switch {
	case ctx.Err() != nil:
		// Close even if fn succeeded. A cancel request may still be in transit and would abort the
		// session's next statement.
		closeConn(ctx, conn)
		if err != nil {
			return withContextCause(ctx, err)
		}
	case suspect(err):
		closeConn(ctx, conn)
	case planInvalidated(err) && !conn.IsClosed():
		_ = conn.DeallocateAll(ctx)
		// PL/pgSQL has plans of its own. One that was being parsed has missed the replacement.
		_, _ = conn.PgConn().Exec(ctx, "DISCARD PLANS").ReadAll()
	}
	return err
}

// closeConn closes conn with its own timeout, because ctx may have ended. The pool discards a
// closed connection on release.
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
	Waiting                int           // callers currently acquiring a connection
	Waits                  int64         // total acquisitions that found no idle connection
	WaitTime               time.Duration // total time spent in those acquisitions
}

// Stat returns the current state of the pool.
func (db *DB) Stat() Stat {
	s := db.pool.Stat()
	waits, waited := db.shares.Waits()
	return Stat{
		Size: int(s.TotalConns()), Idle: int(s.IdleConns()), InUse: int(s.AcquiredConns()), Max: int(s.MaxConns()),
		Waiting: int(db.waiting.Load()), Waits: waits + s.EmptyAcquireCount(), WaitTime: waited + s.EmptyAcquireWaitTime(),
	}
}
