package pgdb

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
)

func TestPoolResetsAreThrottled(t *testing.T) {
	t.Parallel()
	var r resetThrottle
	now := time.Now()
	require.True(t, r.due(now), "the first one is due at once")
	require.False(t, r.due(now))
	require.False(t, r.due(now.Add(resetPause-1)))
	require.True(t, r.due(now.Add(resetPause)))
	require.False(t, r.due(now.Add(2*resetPause-1)), "the interval counts from the last reset")
}

func TestRejectedConnectionsBackOff(t *testing.T) {
	t.Parallel()
	var r connectBackoff
	now := time.Now()
	full := fmt.Errorf("connect: %w", &pgconn.PgError{Code: codeTooMany})
	require.NoError(t, r.admit(now))

	r.record(full, now)
	r.record(full, now.Add(firstRejectionPause/4)) // a concurrent attempt
	require.ErrorIs(t, r.admit(now), full)
	require.ErrorIs(t, r.admit(now.Add(firstRejectionPause/2-1)), full)
	now = now.Add(firstRejectionPause * 11 / 10)
	require.NoError(t, r.admit(now))
	require.ErrorIs(t, r.admit(now), full, "one at a time")

	r.record(r.admit(now), now)
	require.Equal(t, full, r.last, "a returned rejection is not wrapped again")
	for pause := 2 * firstRejectionPause; pause < 4*lastRejectionPause; pause *= 2 {
		now = r.next
		require.NoError(t, r.admit(now))
		require.InEpsilon(t, min(2*pause, lastRejectionPause), r.next.Sub(now), 0.11)
	}

	r.reset()
	require.NoError(t, r.admit(now))
	r.record(full, now)
	require.NoError(t, r.admit(now.Add(firstRejectionPause*11/10)), "the backoff restarts at its minimum")
}

// openLimited opens a pool for a role with a connection limit, and counts its dials. allow changes
// the limit.
func openLimited(t *testing.T, connections int) (db *DB, dials *atomic.Int64, allow func(connections int)) {
	t.Helper()
	server, cfg := startServer(t)
	admin, err := pgx.Connect(t.Context(), server.URL("postgres"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, admin.Close(context.Background())) })
	_, err = admin.Exec(t.Context(), `CREATE ROLE limited LOGIN`)
	require.NoError(t, err)
	allow = func(connections int) {
		_, err := admin.Exec(t.Context(), `ALTER ROLE limited CONNECTION LIMIT `+strconv.Itoa(connections))
		require.NoError(t, err)
	}
	allow(connections)
	cfg.User, cfg.AcquireTimeout = "limited", time.Minute
	dials = &atomic.Int64{}
	db, err = Open(t.Context(), cfg, func(c *pgxpool.Config) {
		dial := c.ConnConfig.DialFunc
		c.ConnConfig.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials.Add(1)
			return dial(ctx, network, addr)
		}
	})
	require.NoError(t, err)
	t.Cleanup(db.Close)
	return db, dials, allow
}

// The pool backs off while the server has no free connections, and recovers once it has some.
func TestPoolBacksOffFromFullServer(t *testing.T) {
	t.Parallel()
	db, dials, allow := openLimited(t, 0)
	began := time.Now()
	for range 5000 {
		err := db.Ping(t.Context())
		require.ErrorIs(t, err, ErrPool)
		require.Equal(t, codeTooMany, SQLState(err), "the server's error is preserved")
	}
	// The backoff is 20, 40, ... 640 ms and then one second. Jitter can halve each.
	require.LessOrEqual(t, dials.Load(), 8+2*int64(time.Since(began)/lastRejectionPause))
	allow(10)
	require.Eventually(t, func() bool { return db.Ping(t.Context()) == nil }, time.Minute, time.Millisecond)
}

// Callers share the existing connections if the server allows fewer than the pool size.
func TestFewConnectionsAreShared(t *testing.T) {
	t.Parallel()
	db, dials, _ := openLimited(t, 1)
	late := make(chan error, 1)
	require.NoError(t, db.Do(t.Context(), "hold", func(context.Context, *pgx.Conn) error {
		before := dials.Load()
		go func() { late <- db.Ping(t.Context()) }()
		for dials.Load() == before {
			runtime.Gosched()
		}
		for db.backoff.admit(time.Time{}) == nil { // wait until the dial is rejected
			runtime.Gosched()
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*sharePause)
		defer cancel()
		err := db.Ping(ctx)
		require.ErrorIs(t, err, ErrPool)
		require.ErrorIs(t, err, context.DeadlineExceeded, "a waiting caller gets a timeout error")
		return nil
	}))
	require.NoError(t, <-late)
}
