package pgdb

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// ErrTransactionPooler says that a pooler shares server sessions between its clients.
var ErrTransactionPooler = errors.New("the connection leads to a pooler in transaction or statement mode, " +
	"which shares settings, locks and prepared statements between its clients; " +
	"connect directly to PostgreSQL, or use session mode (PgBouncer: pool_mode = session)")

// errPoolerFull says that a pooler accepted a connection and has no server session for it.
var errPoolerFull = errors.New("the pooler has no free server connection (PgBouncer: default_pool_size)")

const (
	// probeClients is how many connections are compared. Of four, two share a pooler
	// even where a balancer spreads them over three.
	probeClients = 4
	// probeRounds is how often each of them is asked, since other traffic can hide
	// the sharing for a moment.
	probeRounds = 3

	// poolerWait is how long an additional connection waits for a server session. It is
	// shorter than the shortest wait for a connection, which then ends with a shared one.
	poolerWait = 500 * time.Millisecond
	// probeWait is the same for the connections of a probe.
	probeWait = time.Second

	// ceilingTime is how long a pool stays small after it has filled a pooler.
	ceilingTime = time.Minute
)

// identify names the server session. It changes no state and needs no privilege.
const identify = `SELECT pg_catalog.concat(pg_catalog.pg_backend_pid(), ' ', EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time()))`

// pooler is what a DB knows of a pooler between it and the server. It is safe for
// concurrent use.
type pooler struct {
	present atomic.Bool
	ceiling atomic.Pointer[ceiling] // nil until the pooler was found full

	mu      sync.Mutex // serialises probes, and protects checked
	checked bool
}

// ceiling is the size that a pool keeps to for a while.
type ceiling struct {
	size  int32
	until time.Time
}

// BehindPooler tells whether the connections lead to a pooler. It is false until the first one was made.
func (db *DB) BehindPooler() bool { return db.pooler.present.Load() }

// check returns ErrTransactionPooler unless conn has a server session to itself. It
// must run before anything is set on conn, which would reach the pooler's other clients.
func (p *pooler) check(ctx context.Context, conn *pgconn.PgConn, cfg *pgconn.Config) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checked {
		return nil
	}
	id, err := sessionID(ctx, conn, connectTimeout)
	if err != nil {
		return err
	}
	// A pooler invents the process id that it sends at startup; a TCP proxy passes the real one on.
	if strings.HasPrefix(id, strconv.FormatUint(uint64(conn.PID()), 10)+" ") {
		p.checked = true
		return nil
	}
	p.present.Store(true)
	p.checked, err = probe(ctx, conn, id, cfg)
	return err
}

// probe opens more connections beside first, whose session is id. In session mode each
// keeps a session of its own; otherwise two meet in one session, or one moves to another.
// The result is not certain when no second connection could be had.
func probe(ctx context.Context, first *pgconn.PgConn, id string, cfg *pgconn.Config) (certain bool, err error) {
	sessions := map[string]*pgconn.PgConn{id: first}
	for len(sessions) < probeClients {
		conn, err := pgconn.ConnectConfig(ctx, cfg.Copy())
		if err != nil {
			break // the pooler takes no more clients
		}
		defer closeConn(ctx, conn)
		id, err := sessionID(ctx, conn, probeWait)
		if err != nil {
			break // all of its server sessions are taken
		}
		if sessions[id] != nil {
			return false, ErrTransactionPooler
		}
		sessions[id] = conn
	}
	for id, conn := range sessions {
		for range probeRounds {
			again, err := sessionID(ctx, conn, connectTimeout)
			if err != nil {
				return false, err
			}
			if again != id {
				return false, ErrTransactionPooler
			}
		}
	}
	return len(sessions) > 1, nil
}

// sessionID asks which server session runs the statements of conn. It uses the simple
// protocol, which leaves no prepared statement behind, and the deadline of the socket,
// because a pooler may ignore the cancel request of a client that has no session yet.
func sessionID(ctx context.Context, conn *pgconn.PgConn, timeout time.Duration) (string, error) {
	if err := conn.Conn().SetDeadline(time.Now().Add(timeout)); err != nil {
		return "", fmt.Errorf("identify the session: %w", err)
	}
	results, err := conn.Exec(ctx, identify).ReadAll()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return "", fmt.Errorf("no session within %s; the server is slow, or %w", timeout, errPoolerFull)
	}
	if err == nil {
		err = conn.Conn().SetDeadline(time.Time{})
	}
	if err != nil {
		return "", fmt.Errorf("identify the session: %w", err)
	}
	return string(results[0].Rows[0][0]), nil
}

// admit waits briefly until a pooler gives conn a server session; open is the number of
// connections that the pool has already. A pooler in session mode queues new clients until
// another one disconnects, so a pool that fills it would starve the other pools and
// services. That pool gives a quarter of its connections back.
func (p *pooler) admit(ctx context.Context, conn *pgconn.PgConn, open func() int32) error {
	if !p.present.Load() || open() == 0 {
		return nil
	}
	_, err := sessionID(ctx, conn, poolerWait)
	if errors.Is(err, errPoolerFull) && p.limit() == 0 {
		p.ceiling.Store(&ceiling{size: max(minPoolSize, open()*3/4), until: time.Now().Add(ceilingTime)})
	}
	return err
}

// limit is the size that the pool keeps to at present; 0 means its configured size.
func (p *pooler) limit() int32 {
	if c := p.ceiling.Load(); c != nil && time.Now().Before(c.until) {
		return c.size
	}
	return 0
}
