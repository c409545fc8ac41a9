package pgdb

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// replacedWait is how long a former primary is rejected after its successor has last responded. After
// that, the operator is taken to have gone back to it or restored a backup of it.
const replacedWait = 30 * time.Second

var errReplaced = errors.New("the server is on an older timeline than the last primary")

// changedError means that a call was not sent, because it was prepared for the previous database.
type changedError struct{}

// Error implements error.
func (changedError) Error() string { return "the database has changed" }

// SafeToRetry is what pgconn.SafeToRetry asks for.
func (changedError) SafeToRetry() bool { return true }

// tracker knows the server that the pools of a process use, and is the one place that notices a
// change (invariant one-database-at-a-time). It is safe for concurrent use.
type tracker struct {
	epoch       atomic.Pointer[epoch]    // replaced under mu
	preferred   atomic.Pointer[endpoint] // where the last search found the server
	loginErr    atomic.Pointer[error]    // why the last login was rejected; nil after one that succeeded
	withheld    [stateParts]atomic.Bool  // the parts of its state that the server has rejected
	standbyWait atomic.Bool
	oneCell     bool // Config.OneCell of the first pool

	// mu protects the fields below. It is held while the listeners run, so that no connection to the
	// new server is used before they have finished.
	mu        sync.Mutex
	server    *serverState // nil before the first connection
	seen      time.Time    // when server last responded
	pools     []*DB
	listeners []func()
}

// epoch is the time between two changes of the database.
type epoch struct {
	number int64
	began  time.Time // zero for the first
	// sockets ends when the process has moved to another server. Epochs on one server share it.
	sockets      context.Context
	closeSockets context.CancelFunc
}

func newTracker() *tracker {
	t, first := &tracker{}, &epoch{}
	first.sockets, first.closeSockets = context.WithCancel(context.Background())
	t.epoch.Store(first)
	return t
}

func (t *tracker) add(db *DB) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pools = append(t.pools, db)
}

func (t *tracker) current() *serverState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.server
}

// reconnect replaces the sessions of all pools.
func (t *tracker) reconnect() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, db := range t.pools {
		db.Reconnect()
	}
}

// OnChange registers a function that drops cached data. It is called when the database turns out to
// be another server, or to have restarted or changed its role, and before any call uses it. The
// function must not wait for the database.
func (db *DB) OnChange(forget func()) {
	db.tracker.mu.Lock()
	defer db.tracker.mu.Unlock()
	db.tracker.listeners = append(db.tracker.listeners, forget)
}

// Changes returns how often the database has changed, in the sense of OnChange.
func (db *DB) Changes() int64 { return db.tracker.epoch.Load().number }

type sinceKey struct{}

// UnchangedSince returns a context for calls whose arguments rely on what the database held at the
// given time. If it has changed since, they fail without being sent.
func UnchangedSince(ctx context.Context, at time.Time) context.Context {
	return context.WithValue(ctx, sinceKey{}, at)
}

// checkUnchanged enforces UnchangedSince for a call that has its connection.
func (t *tracker) checkUnchanged(ctx context.Context) error {
	if at, ok := ctx.Value(sinceKey{}).(time.Time); ok && at.Before(t.epoch.Load().began) {
		return changedError{}
	}
	return nil
}

// identify reads and records the state of the server behind conn. After an error, conn must not be used.
func (t *tracker) identify(ctx context.Context, conn *pgconn.PgConn) (*serverState, error) {
	during := t.epoch.Load()
	s, err := t.readState(ctx, conn)
	if err != nil {
		return nil, err
	}
	return s, t.record(s, during)
}

// record accepts or rejects a state that was read during the given epoch. It returns changedError if
// that epoch is over, which it is if the state shows a change.
func (t *tracker) record(s *serverState, during *epoch) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if during != t.epoch.Load() {
		return changedError{}
	}
	if err := t.admit(s); err != nil {
		return err
	}
	before := t.server
	t.server, t.seen = s, time.Now()
	if before == nil || before.identity == s.identity {
		return nil
	}
	next := *during
	if before.instance != s.instance {
		// Calls to the old server would otherwise keep their connections and slots until they time out.
		during.closeSockets()
		next.sockets, next.closeSockets = context.WithCancel(context.Background())
	}
	for _, db := range t.pools {
		db.pool.Reset()
		db.backoff.reset()
	}
	for _, forget := range t.listeners {
		forget()
	}
	next.number, next.began = next.number+1, time.Now()
	t.epoch.Store(&next)
	t.standbyWait.Store(false)
	return changedError{}
}

// admit rejects a server whose data may be older than what the process has seen, or is not its
// cell's. The caller holds t.mu.
func (t *tracker) admit(s *serverState) error {
	switch {
	case s.role == roleStandby && (t.oneCell || t.server != nil && t.server.role != roleStandby):
		return ErrStandby
	case s.cell != nil && s.cell.inactive:
		return ErrInactiveCopy
	case t.server == nil:
	case s.inOtherCell(t.server):
		return errOtherCell
	case s.replacedBy(t.server) && time.Since(t.seen) < replacedWait:
		return errReplaced
	}
	return nil
}

// acrossChanges calls connect, and repeats it if the database changed meanwhile, which ends the
// connections that are being opened.
func acrossChanges[C any](ctx context.Context, t *tracker, connect func(context.Context) (C, error)) (C, error) {
	// An address that alternates between two servers must not keep the caller for ever.
	const attempts = 3
	for attempt := 1; ; attempt++ {
		during := t.epoch.Load()
		conn, err := connect(ctx)
		if err == nil || attempt == attempts || ctx.Err() != nil || t.settled() == during {
			return conn, err
		}
	}
}

// settled returns the current epoch, after any change that is in progress.
func (t *tracker) settled() *epoch {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.epoch.Load()
}

// attach makes the connection that cfg opens begin with the preferred endpoint, and end when the
// process moves to another server.
func (t *tracker) attach(cfg *pgconn.Config) {
	if e := t.preferred.Load(); e != nil {
		e.tryFirst(cfg)
	}
	sockets, dial := t.epoch.Load().sockets, cfg.DialFunc
	cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if sockets.Err() != nil {
			return nil, changedError{}
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(sockets, cancel)()
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &attachedConn{conn, context.AfterFunc(sockets, func() { _ = conn.Close() })}, nil
	}
}

// attachedConn is a socket that a tracker may close.
type attachedConn struct {
	net.Conn
	detach func() bool
}

// Close implements net.Conn.
func (c *attachedConn) Close() error {
	c.detach()
	return c.Conn.Close()
}
