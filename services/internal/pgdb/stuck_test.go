package pgdb_test

import (
	"context"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// largeResult takes advisory lock n and returns more than any socket buffers.
const largeResult = `CREATE SCHEMA queen; CREATE FUNCTION queen.large_v1(n INT) RETURNS TEXT LANGUAGE sql AS
	$$ SELECT pg_advisory_xact_lock(n); SELECT repeat('x', 40000000) $$`

// freeze sends messages on a new session, and neither sends nor reads anything afterwards.
func freeze(t *testing.T, db *pgdb.DB, messages ...pgproto3.FrontendMessage) {
	t.Helper()
	conn, err := db.Session(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.PgConn().Conn().Close() })
	for _, m := range messages {
		conn.PgConn().Frontend().Send(m)
	}
	require.NoError(t, conn.PgConn().Frontend().Flush())
}

func createLargeResult(t *testing.T, db *pgdb.DB) {
	t.Helper()
	conn, err := db.Session(t.Context())
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	_, err = conn.Exec(t.Context(), largeResult)
	require.NoError(t, err)
}

func awaitLocks(t *testing.T, db *pgdb.DB, want string) {
	t.Helper()
	const locks = `SELECT coalesce(string_agg(objid::text, ' ' ORDER BY objid), '') FROM pg_locks
		WHERE locktype = 'advisory' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`
	for deadline := time.Now().Add(time.Minute); mustGet(t, db, locks) != want; time.Sleep(100 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "the locks are %q instead of %q", mustGet(t, db, locks), want)
	}
}

func TestServerEndsASessionThatDoesNotReadItsResult(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	createLargeResult(t, db)
	freeze(t, db, &pgproto3.Query{String: `SELECT queen.large_v1(1)`})
	awaitLocks(t, db, "1")
	awaitLocks(t, db, "")
}

// No setting of the server ends these sessions.
func TestWatchEndsTheStuckSessionsOfServices(t *testing.T) {
	t.Parallel()
	dir, err := pglocal.MakeScratch("queen-stuck-")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	server, err := pglocal.Start(t.Context(), pglocal.Options{Dir: dir, Fast: true, Settings: map[string]string{"unix_socket_directories": "."}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.StopImmediate(context.Background())) })
	db := open(t, pgdb.Config{Host: server.DataDir(), Port: server.Port(), User: server.User(), Database: "postgres", PoolSize: 2, StatementTimeout: 10000})
	createLargeResult(t, db)

	// Something else that uses the role, such as a dump. It is the oldest, so it would be ended first.
	freeze(t, db, &pgproto3.Query{String: `SELECT pg_advisory_xact_lock(1), repeat('x', 40000000)`})
	awaitLocks(t, db, "1")
	freeze(t, db, &pgproto3.Query{String: `SELECT queen.large_v1(2)`})
	// This one freezes before it has sent the end of its batch.
	freeze(t, db, &pgproto3.Parse{Query: `SELECT length(queen.large_v1(3))`}, &pgproto3.Bind{}, &pgproto3.Execute{})
	awaitLocks(t, db, "1 2 3")

	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	watching.Go(func() { db.Watch(ctx, slog.New(slog.DiscardHandler)) })
	defer watching.Wait()
	defer cancel()
	awaitLocks(t, db, "1")
}
