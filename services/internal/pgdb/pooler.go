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

// ErrTransactionPooler means that a pooler shares server sessions between its clients.
var ErrTransactionPooler = errors.New("the connection leads to a pooler in transaction or statement mode, " +
	"which shares settings, locks and prepared statements between its clients; " +
	"connect directly to PostgreSQL, or use session mode (PgBouncer: pool_mode = session)")

// errPoolerFull means that a pooler accepted a connection but has no server session for it.
var errPoolerFull = errors.New("the pooler has no free server connection (PgBouncer: default_pool_size)")

const (
	// probeClients is the number of connections that a probe compares. With four, two share a
	// pooler even if a load balancer spreads them over three poolers.
	probeClients = 4
	// probeRounds is the number of times each connection is checked, because other traffic can
	// briefly hide session sharing.
	probeRounds = 3

	// poolerWait is how long an additional connection waits for a server session. It is shorter
	// than the shortest acquire timeout, so that the caller still has time to get an existing
	// connection.
	poolerWait = 500 * time.Millisecond
	// probeWait is how long a probe connection waits for a server session.
	probeWait = time.Second

	// ceilingTime is how long a pool stays small after it has filled a pooler.
	ceilingTime = time.Minute
)

const (
	serverStart = `EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time())`

	// identify returns an id of the server session, and needs no privilege. A proxy such as RDS Proxy shares
	// sessions only until a client sets something, so the statement begins with a setting that nothing
	// reads. That also keeps it harmless if the session stays shared.
	identify = `SET queen.identified = on; SELECT pg_catalog.concat(pg_catalog.pg_backend_pid(), ' ', ` + serverStart + `)`
)

// pooler detects a connection pooler in front of the server and tracks its capacity. It is safe for
// concurrent use.
type pooler struct {
	present atomic.Bool
	ceiling atomic.Pointer[ceiling] // nil until the pooler was found full

	mu      sync.Mutex // serialises probes, and protects checked
	checked bool
}

// ceiling is a temporary limit on the pool size.
type ceiling struct {
	size  int32
	until time.Time
}

// BehindPooler reports whether connections go through a pooler. It returns false before the first
// connection.
func (db *DB) BehindPooler() bool { return db.pooler.present.Load() }

// check returns ErrTransactionPooler unless conn has a server session to itself. It
// must run before the session settings, which would reach the pooler's other clients.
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
	// A pooler sends a made-up process id at startup, whereas a TCP proxy forwards the real one.
	if strings.HasPrefix(id, strconv.FormatUint(uint64(conn.PID()), 10)+" ") {
		p.checked = true
		return nil
	}
	p.present.Store(true)
	p.checked, err = probe(ctx, conn, id, cfg)
	return err
}

// probe opens more connections in addition to first, whose session is id. In session mode, or once
// pinned, each connection keeps its own session. Otherwise two connections share a session or one changes
// sessions. certain is false if no second connection could be opened.
func probe(ctx context.Context, first *pgconn.PgConn, id string, cfg *pgconn.Config) (certain bool, err error) {
	sessions := map[string]*pgconn.PgConn{id: first}
	for len(sessions) < probeClients {
		conn, err := pgconn.ConnectConfig(ctx, cfg.Copy())
		if err != nil {
			break // the pooler accepts no more clients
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

// sessionID returns the id of the server session behind conn, and tells the interrupter. It uses the simple
// protocol, which leaves no prepared statement behind. It uses a socket deadline because a pooler may
// ignore the cancel request of a client that has no session yet.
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
	id := string(results[len(results)-1].Rows[0][0])
	interrupterOf(conn).session = id
	return id, nil
}

// admit waits briefly for the pooler to give conn a server session. open returns the current pool
// size. A pooler in session mode queues new clients until another one disconnects, so a pool that
// fills it would starve other pools and services. If the pooler is full, the pool therefore shrinks
// by a quarter.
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

// limit returns the temporary limit on the pool size, or 0 if there is none.
func (p *pooler) limit() int32 {
	if c := p.ceiling.Load(); c != nil && time.Now().Before(c.until) {
		return c.size
	}
	return 0
}
