package pgdb_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

func TestSessionsHaveTheirSettings(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.ApplicationName, cfg.StatementTimeout, cfg.EmptiedSearchPath = "queen-broker", 7000, false
	db := open(t, cfg)
	own, err := db.Session(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = own.Close(context.Background()) })
	for name, want := range map[string]string{
		"TimeZone": "UTC", "tcp_keepalives_idle": "5", "tcp_keepalives_interval": "5", "tcp_keepalives_count": "3",
		"tcp_user_timeout": "10000", "client_connection_check_interval": "2s", "idle_in_transaction_session_timeout": "10s",
		"statement_timeout": "12s", "application_name": "queen-broker", "search_path": `"$user", public`,
	} {
		require.Equal(t, want, mustGet(t, db, "SHOW "+name), name)
		var got string
		require.NoError(t, own.QueryRow(t.Context(), "SHOW "+name).Scan(&got))
		require.Equal(t, want, got, "%s of a dedicated session", name)
	}
}

func TestSynchronousCommitIsRaisedAndNeverLowered(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	admin := open(t, cfg)
	name := mustGet(t, admin, "SELECT current_database()::text")
	for stored, want := range map[string]string{"off": "on", "local": "on", "remote_write": "on", "remote_apply": "remote_apply"} {
		require.NoError(t, admin.Do(t.Context(), "set", func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, "ALTER DATABASE "+name+" SET synchronous_commit = "+stored)
			return err
		}))
		require.Equal(t, want, mustGet(t, open(t, cfg), "SHOW synchronous_commit"))
		kept := cfg
		kept.KeepSynchronousCommit = true
		require.Equal(t, stored, mustGet(t, open(t, kept), "SHOW synchronous_commit"))
	}
}

// busy returns the number of statements that the server is running for the application.
func busy(t *testing.T, witness *pgdb.DB, application string) string {
	t.Helper()
	return mustGet(t, witness, `SELECT count(*)::text FROM pg_stat_activity
		WHERE application_name = $1 AND state = 'active'`, application)
}

func TestDeadlineCancelsTheStatementOnTheServer(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.ApplicationName, cfg.StatementTimeout = "deadline", 1000 // long enough for the statement to start
	db, witness := open(t, cfg), pgtest.New(t)

	_, err := get(t.Context(), db, "SELECT pg_sleep(300)::text")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, err, "get: statement deadline of 1s")
	var pg *pgconn.PgError
	require.ErrorAs(t, err, &pg, "the server itself ended the statement")
	require.Equal(t, "57014", pg.Code)
	require.Eventually(t, func() bool { return busy(t, witness, "deadline") == "0" }, time.Minute, time.Millisecond)
}

func TestCancelledContextCancelsStatementOnServer(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.ApplicationName = "leaving"
	db, witness := open(t, cfg), pgtest.New(t)
	gone := errors.New("gone")
	ctx, cancel := context.WithCancelCause(t.Context())
	done := make(chan error, 1)
	go func() {
		_, err := get(ctx, db, "SELECT pg_sleep(300)::text")
		done <- err
	}()
	require.Eventually(t, func() bool { return busy(t, witness, "leaving") == "1" }, time.Minute, time.Millisecond)
	cancel(gone)
	err := <-done
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, err, gone)
	require.Eventually(t, func() bool { return busy(t, witness, "leaving") == "0" }, time.Minute, time.Millisecond)
}

func TestCancelledContextClosesConnectionEvenOnSuccess(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.PoolSize = 2
	db := open(t, cfg)
	ctx, cancel := context.WithCancel(t.Context())
	var first uint32
	require.NoError(t, db.Do(ctx, "ignore the end", func(_ context.Context, conn *pgx.Conn) error {
		first = conn.PgConn().PID()
		cancel()
		return nil
	}))
	require.NoError(t, db.Do(t.Context(), "next", func(_ context.Context, conn *pgx.Conn) error {
		require.NotEqual(t, first, conn.PgConn().PID())
		return nil
	}))
}

func TestDeadlinesDoNotLeakConnections(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.ApplicationName, cfg.PoolSize, cfg.StatementTimeout = "leak", 2, 20
	db, witness := open(t, cfg), pgtest.New(t)
	for range longtest.Pick(4, 10) {
		_, err := get(t.Context(), db, "SELECT pg_sleep(300)::text")
		require.ErrorIs(t, err, context.DeadlineExceeded)
	}
	require.Eventually(t, func() bool { return db.Stat().InUse == 0 }, time.Minute, time.Millisecond)
	require.LessOrEqual(t, db.Stat().Size, 2)
	require.Eventually(t, func() bool {
		return mustGet(t, witness, `SELECT count(*)::text FROM pg_stat_activity WHERE application_name = 'leak'`) <= "2"
	}, time.Minute, time.Millisecond)
}

func TestExhaustedPoolIsErrPool(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.PoolSize, cfg.AcquireTimeout = 2, 50*time.Millisecond
	db := open(t, cfg)
	hold := func(ctx context.Context, _ *pgx.Conn) error {
		return db.Do(ctx, "inner", func(ctx context.Context, _ *pgx.Conn) error {
			_, err := get(ctx, db, "SELECT '1'")
			return err
		})
	}
	err := db.Do(t.Context(), "outer", hold)
	require.ErrorIs(t, err, pgdb.ErrPool)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, err, "outer: inner: get: pool: no connection within 50ms")
	require.Zero(t, db.Stat().Waiting)
	require.Positive(t, db.Stat().Waits)
	require.Eventually(t, func() bool { return db.Ping(t.Context()) == nil }, time.Minute, time.Millisecond, "and recovers")
}

func TestAcquireTimeoutDoesNotLimitConnecting(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.AcquireTimeout = 10 * time.Millisecond
	db, err := pgdb.Open(t.Context(), cfg, func(c *pgxpool.Config) {
		dial := c.ConnConfig.DialFunc
		c.ConnConfig.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			time.Sleep(10 * cfg.AcquireTimeout)
			return dial(ctx, network, addr)
		}
	})
	require.NoError(t, err)
	t.Cleanup(db.Close)
	require.NoError(t, db.Ping(t.Context()))
}

func TestStatCountsWaitingCallers(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.PoolSize = 2
	db := open(t, cfg)
	release, done := make(chan struct{}), make(chan error, 3)
	for range 3 {
		go func() {
			done <- db.Do(t.Context(), "hold", func(context.Context, *pgx.Conn) error { <-release; return nil })
		}()
	}
	require.Eventually(t, func() bool {
		s := db.Stat()
		return s.InUse == 2 && s.Waiting == 1
	}, time.Minute, time.Millisecond)
	require.Equal(t, 2, db.Stat().Max)
	close(release)
	for range 3 {
		require.NoError(t, <-done)
	}
	require.Equal(t, 2, db.Stat().Idle)
}

func TestFullPoolRejectsCallersBeyondMaxWaiting(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.PoolSize, cfg.MaxWaiting, cfg.AcquireTimeout, cfg.Shared = 2, 1, time.Minute, true
	db := open(t, cfg)
	release := occupy(t, db, 2)
	waits := make(chan error, 2)
	for range 2 {
		go func() {
			_, err := get(t.Context(), db, "SELECT 'late'")
			waits <- err
		}()
	}
	err := <-waits
	require.ErrorIs(t, err, pgdb.ErrExhausted)
	require.ErrorIs(t, err, pgdb.ErrPool)
	release()
	require.NoError(t, <-waits, "a caller within the limit gets a connection")
	_, err = get(t.Context(), db, "SELECT 'again'")
	require.NoError(t, err)
}

func TestServerSideTimeoutKeepsSession(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.StatementTimeout, cfg.ServerEnds, cfg.PoolSize = 1000, true, 2 // long enough for the quick statements
	db := open(t, cfg)
	require.Equal(t, "1s", mustGet(t, db, "SHOW statement_timeout"))
	session := mustGet(t, db, "SELECT pg_backend_pid()::text")
	_, err := get(t.Context(), db, "SELECT pg_sleep(300)::text")
	var pg *pgconn.PgError
	require.ErrorAs(t, err, &pg)
	require.Equal(t, "57014", pg.Code)
	require.NotErrorIs(t, err, context.DeadlineExceeded, "the client's deadline is later")
	require.Equal(t, session, mustGet(t, db, "SELECT pg_backend_pid()::text"))
}

func TestUnreachableServerIsErrPool(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.Host = "/nowhere"
	require.ErrorIs(t, open(t, cfg).Ping(t.Context()), pgdb.ErrPool)

	cfg = pgtest.Empty(t)
	cfg.Database = "no_such_database"
	err := open(t, cfg).Ping(t.Context())
	require.ErrorIs(t, err, pgdb.ErrPool)
	var pg *pgconn.PgError
	require.ErrorAs(t, err, &pg, "the server's error is preserved")
	require.Equal(t, "3D000", pg.Code)
}

func TestTerminatedConnectionIsReplaced(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.PoolSize = 2
	db, witness := open(t, cfg), pgtest.New(t)
	first := mustGet(t, db, backendPID)
	_, err := get(t.Context(), db, `SELECT pg_terminate_backend(pg_backend_pid())::text`)
	require.Error(t, err)
	second := mustGet(t, db, backendPID)
	require.NotEqual(t, first, second)

	// If the backend is killed while idle, the first statement may fail, but the second must
	// succeed.
	require.Equal(t, "true", mustGet(t, witness, `SELECT pg_terminate_backend($1::text::int, 60000)::text`, second))
	_, _ = get(t.Context(), db, backendPID)
	require.NotEqual(t, second, mustGet(t, db, backendPID))
}

// pair returns the backend process ids of two pooled sessions.
func pair(t *testing.T, db *pgdb.DB) []string {
	t.Helper()
	pids := make([]string, 2)
	require.NoError(t, db.Do(t.Context(), "outer", func(ctx context.Context, conn *pgx.Conn) error {
		pids[1] = mustGet(t, db, backendPID)
		return conn.QueryRow(ctx, backendPID).Scan(&pids[0])
	}))
	return pids
}

// demoted simulates a demoted primary by making a session read-only and writing on it.
func demoted(t *testing.T, db *pgdb.DB) {
	t.Helper()
	err := db.Do(t.Context(), "write", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, `SET default_transaction_read_only = on`)
		require.NoError(t, err)
		_, err = conn.Exec(ctx, `CREATE TABLE public.t ()`)
		return err
	})
	var pg *pgconn.PgError
	require.ErrorAs(t, err, &pg)
	require.Equal(t, "25006", pg.Code)
}

func TestDemotedPrimaryResetsPool(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	before := pair(t, db)
	began := time.Now()
	demoted(t, db)
	after := pair(t, db)
	for _, pid := range after {
		require.NotContains(t, before, pid)
	}

	// The pool is reset at most once a second, for as long as the server is read-only.
	resets, again := 0, after
	for range 20 {
		demoted(t, db)
		if pids := pair(t, db); !slices.Contains(again, pids[0]) && !slices.Contains(again, pids[1]) {
			resets, again = resets+1, pids
		}
	}
	require.LessOrEqual(t, resets, int(time.Since(began).Seconds()))
	require.Eventually(t, func() bool {
		demoted(t, db)
		pids := pair(t, db)
		return !slices.Contains(again, pids[0]) && !slices.Contains(again, pids[1])
	}, time.Minute, 10*time.Millisecond)
	require.GreaterOrEqual(t, time.Since(began), time.Duration(resets+1)*time.Second)
}

func TestApplicationErrorKeepsConnection(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	first := mustGet(t, db, backendPID)
	rejected := errors.New("rejected")
	require.ErrorIs(t, db.Do(t.Context(), "work", func(context.Context, *pgx.Conn) error { return rejected }), rejected)
	_, err := get(t.Context(), db, `SELECT 1/0 || ''`)
	require.Error(t, err)
	require.Equal(t, first, mustGet(t, db, backendPID))
}

func TestTransactionLeftOpenIsNotRecycled(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	first := mustGet(t, db, backendPID)
	require.NoError(t, db.Do(t.Context(), "forget", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, "BEGIN")
		return err
	}))
	require.NotEqual(t, first, mustGet(t, db, backendPID))
}

func TestReplacedFunctionIsCalledAgain(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	other := open(t, db.Config())
	define := func(columns, values string) {
		require.NoError(t, other.Do(t.Context(), "define", func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.PgConn().Exec(ctx, `BEGIN; DROP FUNCTION IF EXISTS public.f();
				CREATE FUNCTION public.f() RETURNS TABLE (`+columns+`) LANGUAGE sql AS 'SELECT `+values+`'; COMMIT`).ReadAll()
			return err
		}))
	}
	define("a TEXT", "''one''::text")
	first := mustGet(t, db, backendPID)
	require.Equal(t, "one", mustGet(t, db, "SELECT * FROM public.f() AS x (a)"))
	calls := 0
	define("a INT", "2")
	require.NoError(t, db.Do(t.Context(), "call", func(ctx context.Context, conn *pgx.Conn) error {
		calls++
		var n int
		err := conn.QueryRow(ctx, "SELECT * FROM public.f() AS x (a)").Scan(&n)
		if err == nil {
			require.Equal(t, 2, n)
		}
		return err
	}))
	require.Equal(t, 2, calls)
	require.Equal(t, first, mustGet(t, db, backendPID), "on the same connection")
}

// PostgreSQL tracks what a statement of PL/pgSQL uses only after it has parsed the statement. A
// function that is replaced during the parse therefore stays in the session's plan.
func TestFunctionReplacedDuringAParseIsCalledAgain(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	upgrade, err := db.Session(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = upgrade.Close(context.Background()) })
	exec := func(sql string) {
		_, err := upgrade.PgConn().Exec(t.Context(), sql).ReadAll()
		require.NoError(t, err)
	}
	const create = `CREATE FUNCTION public.f() RETURNS TABLE (a TEXT) LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY SELECT 'one'; END $$;`
	exec(create + `CREATE TABLE public.t AS SELECT 1 AS n;
		CREATE FUNCTION public.caller() RETURNS TEXT LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT a FROM public.f(), public.t); END $$`)
	exec(`BEGIN; LOCK TABLE public.t`)
	done := make(chan error, 1)
	go func() {
		_, err := get(t.Context(), db, "SELECT public.caller()")
		done <- err
	}()
	require.Eventually(t, func() bool {
		var waits bool
		const waiters = `SELECT EXISTS (SELECT FROM pg_locks WHERE relation = 'public.t'::regclass AND NOT granted
			AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))`
		return upgrade.QueryRow(t.Context(), waiters).Scan(&waits) == nil && waits
	}, time.Minute, time.Millisecond)
	exec(`DROP FUNCTION public.f();` + create + `COMMIT`)
	require.NoError(t, <-done)
}

func TestSpansAreNamedAfterTheCall(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewInMemoryExporter()
	tracers := trace.NewTracerProvider(trace.WithSyncer(spans))
	db := open(t, pgtest.Empty(t), pgdb.WithTelemetry(tracers, nil))
	ctx, root := tracers.Tracer("test").Start(t.Context(), "root")
	_, err := get(ctx, db, "SELECT $1::text", "a secret")
	require.NoError(t, err)
	root.End()
	var names []string
	for _, s := range spans.GetSpans() {
		names = append(names, s.Name)
		for _, a := range s.Attributes {
			require.NotContains(t, a.Value.String(), "a secret")
		}
	}
	require.Contains(t, names, "get")
}

func TestTheDurationOfABatchHasTheNameOfItsCall(t *testing.T) {
	t.Parallel()
	reader := metric.NewManualReader()
	db := open(t, pgtest.Empty(t), pgdb.WithTelemetry(nil, metric.NewMeterProvider(metric.WithReader(reader))))
	require.NoError(t, db.Do(t.Context(), "two statements", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.SendBatch(ctx, &pgx.Batch{QueuedQueries: []*pgx.QueuedQuery{{SQL: "SELECT 1"}, {SQL: "SELECT 2"}}}).Close()
	}))
	var all metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &all))
	var calls uint64
	for _, m := range all.ScopeMetrics[0].Metrics {
		durations, _ := m.Data.(metricdata.Histogram[float64])
		for _, p := range durations.DataPoints {
			if name, _ := p.Attributes.Value("db.operation.name"); name.AsString() == "two statements" {
				calls += p.Count
			}
		}
	}
	require.EqualValues(t, 1, calls)
}

// A dedicated session stays open after statement_timeout, but is closed when the context ends.
func TestDoOnKeepsSessionAfterStatementTimeout(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.StatementTimeout = 20_000
	db := open(t, cfg)
	own, err := db.Session(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = own.Close(context.Background()) })
	run := func(ctx context.Context, sql string) error {
		return db.DoOn(ctx, own, "own work", func(ctx context.Context, conn *pgx.Conn) error {
			require.Same(t, own, conn)
			_, err := conn.Exec(ctx, sql)
			return err
		})
	}
	err = run(t.Context(), "SET LOCAL statement_timeout = '20ms'; SELECT pg_sleep(300)")
	require.ErrorContains(t, err, "own work")
	var pg *pgconn.PgError
	require.ErrorAs(t, err, &pg)
	require.Equal(t, "57014", pg.Code)
	require.NoError(t, run(t.Context(), "SELECT 1"), "it is still open")

	// A deadline that passes before the statement is sent leaves the connection open.
	for limit := 20 * time.Millisecond; limit < 10*time.Second && !own.IsClosed(); limit *= 4 {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		err := run(ctx, "SELECT pg_sleep(300)")
		cancel()
		require.ErrorIs(t, err, context.DeadlineExceeded)
	}
	require.True(t, own.IsClosed(), "a cancel request may still be on its way")
}

func TestUntilLimitsOnlyTheWaitForAConnection(t *testing.T) {
	t.Parallel()
	longtest.Skip(t) // waits for the whole connect timeout
	cfg := pgtest.Empty(t)
	cfg.PoolSize, cfg.AcquireTimeout = 2, time.Hour
	db := open(t, cfg)
	late := pgdb.Until(t.Context(), time.Now())
	require.NoError(t, db.Ping(late))
	err := db.Do(t.Context(), "outer", func(context.Context, *pgx.Conn) error {
		return db.Do(t.Context(), "inner", func(context.Context, *pgx.Conn) error { return db.Ping(late) })
	})
	require.ErrorIs(t, err, pgdb.ErrExhausted)
	require.ErrorContains(t, err, "no connection before the deadline")
}
