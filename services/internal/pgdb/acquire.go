package pgdb

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/internal/lifecycle"
)

type untilKey struct{}

// Until returns a context whose calls wait for a connection only until deadline, but for at least
// the connect timeout. Unlike a context deadline, it never interrupts a statement, so it cannot
// cause an ambiguous commit.
func Until(ctx context.Context, deadline time.Time) context.Context {
	return context.WithValue(ctx, untilKey{}, deadline)
}

// timeout returns how long to wait for a connection. A short AcquireTimeout is meant to shed load
// from a full pool. It does not apply while the pool can grow, because the server may be slow to
// accept connections.
func (db *DB) timeout(ctx context.Context, name string) (limit time.Duration, cause error) {
	if limit = db.cfg.acquireTimeout(); limit < connectTimeout {
		if s := db.pool.Stat(); s.TotalConns() < s.MaxConns() && (s.ConstructingConns() > 0 || db.shares.Admits(name)) {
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

func (db *DB) acquire(ctx context.Context, name string) (*pgxpool.Conn, error) {
	limit, cause := db.timeout(ctx, name)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, cause)
	defer cancel()
	db.waiting.Add(1)
	defer db.waiting.Add(-1)
	if err := db.shares.Acquire(ctx, name); err != nil {
		if err = withContextCause(ctx, err); db.open() == 0 { // the others still wait for the server
			return nil, fmt.Errorf("%w: %w", ErrPool, err)
		}
		return nil, fmt.Errorf("%w: %w", ErrExhausted, err)
	}
	conn, err := acrossChanges(ctx, db.tracker, db.take)
	if err == nil {
		return conn, nil
	}
	db.shares.Release(name)
	if ctx.Err() != nil {
		err = withContextCause(ctx, err)
		if s := db.pool.Stat(); s.AcquiredConns() >= s.MaxConns() {
			return nil, fmt.Errorf("%w: %w", ErrExhausted, err)
		}
	}
	return nil, fmt.Errorf("%w: %w", ErrPool, err)
}

// take returns an idle or new connection. If no new one can be opened and the pool already has
// connections, take waits for one of those. They end at once if the server has stopped.
func (db *DB) take(ctx context.Context) (*pgxpool.Conn, error) {
	for {
		during := db.tracker.epoch.Load()
		conn, err := db.pool.Acquire(ctx)
		if err == nil || ctx.Err() != nil || db.tracker.settled() != during {
			return conn, err
		}
		if !errors.Is(err, errBackoff) {
			db.tracker.noteLogin(err)
		}
		share, rejected := db.open() > 0, loginRejected(err) || SQLState(err) == codeTooMany
		if share && !errors.Is(err, errPoolerFull) || rejected {
			db.backoff.record(err, time.Now())
		}
		if !share && !rejected && errors.Is(err, errBackoff) { // an outage needs no backoff, which would delay the recovery
			db.backoff.reset()
			continue
		}
		if !share || !lifecycle.Sleep(ctx, sharePause) {
			return nil, err
		}
	}
}

// release returns a connection to the pool. It closes the connection first if the pool has to shrink
// for a full pooler, or if the connection is old and can be replaced.
func (db *DB) release(ctx context.Context, name string, conn *pgxpool.Conn) {
	expiry, known := conn.Conn().PgConn().CustomData()[expiryKey].(time.Time)
	if limit := db.pooler.limit(); limit > 0 && db.open() > limit || known && time.Until(expiry) < 0 && !db.LoginFailing() {
		closeConn(ctx, conn.Conn())
	}
	conn.Release()
	db.shares.Release(name)
}
