package schema_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

const lockProcedures = `LOCK TABLE pg_catalog.pg_proc IN SHARE MODE`

// onWait returns a logger that calls fn with the text of each warning about a lock.
func onWait(fn func(text string)) *slog.Logger {
	return slog.New(onLog{slog.DiscardHandler, func(text string) {
		if strings.Contains(text, "waits for a lock") {
			fn(text)
		}
	}})
}

// withoutWaiting returns a context and a logger for an Apply that must wait for no lock.
func withoutWaiting(t *testing.T) (context.Context, *slog.Logger) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	return ctx, onWait(func(text string) {
		t.Error(text)
		cancel()
	})
}

// applyAfter applies the files, and has holder run release when the applier warns. It returns that warning.
func applyAfter(t *testing.T, db *pgdb.DB, holder *pgx.Conn, release string) (warning string) {
	t.Helper()
	exec(t, db, `UPDATE queen.schema_files SET sha256 = 'other' WHERE name = 'privileges.sql'`)
	result, err := schema.Apply(t.Context(), db, schema.Options{Logger: onWait(func(text string) {
		warning = cmp.Or(warning, text)
		_, err := holder.Exec(t.Context(), release)
		require.NoError(t, err)
	})})
	require.NoError(t, err)
	require.NotEmpty(t, result.Applied)
	return warning
}

func TestApplyNamesTheBlockingSessionAndWaitsForIt(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	blocker := session(t, db, lockProcedures)
	warning := applyAfter(t, db, blocker, "COMMIT")
	require.Equal(t, 1, strings.Count(warning, "pid "))
	for _, part := range []string{fmt.Sprintf("pid %d,", blocker.PgConn().PID()), "application queen-test", "idle in transaction since 2", "LOCK TABLE"} {
		require.Contains(t, warning, part)
	}
}

func TestApplyNamesTheOtherApplierAndWaitsForIt(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	other := holdAppliersLock(t, db)
	require.Contains(t, applyAfter(t, db, other, "SELECT pg_advisory_unlock_all()"), fmt.Sprintf("pid %d,", other.PgConn().PID()))
}

func TestACancelledApplyEndsAtOnce(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	holdAppliersLock(t, db)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := schema.Apply(ctx, db, schema.Options{Force: true})
	require.ErrorIs(t, err, context.Canceled)
}

// Re-applying must not wait for the locks that pushes, pops, acks and vacuums hold, or a restart would
// stall traffic.
func TestReapplyingTakesNoLockThatTrafficHolds(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	session(t, db, `
		INSERT INTO queen.queues (name) VALUES ('q');
		INSERT INTO queen.log_partitions (queue_id) SELECT id FROM queen.queues;
		DO $$ DECLARE r record; BEGIN
			FOR r IN SELECT c.oid::regclass AS t FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
				WHERE n.nspname IN ('queen', 'queen_streams') AND c.relkind = 'r' AND c.relname <> 'schema_files'
			LOOP EXECUTE format('LOCK %s IN ROW EXCLUSIVE MODE; LOCK %1$s IN SHARE UPDATE EXCLUSIVE MODE', r.t); END LOOP; END $$`)
	ctx, log := withoutWaiting(t)
	_, err := schema.Apply(ctx, db, schema.Options{Force: true, Logger: log})
	require.NoError(t, err)
	granted, err := schema.Grant(t.Context(), db, newRole(t, db, "runtime").Config().User)
	require.NoError(t, err)
	require.NotEmpty(t, granted)
}

// loop calls fn until done is closed, and at least once. In a short run it pauses between calls,
// to leave processor time for the applier.
func loop(done <-chan struct{}, fn func() error) func() error {
	return func() error {
		for {
			if err := fn(); err != nil {
				return err
			}
			select {
			case <-done:
				return nil
			case <-time.After(longtest.Pick(2*time.Millisecond, 0)):
			}
		}
	}
}

// call reads all rows of a statement, prepared once per connection.
func call(ctx context.Context, db *pgdb.DB, sql string) error {
	return db.Do(ctx, sql, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, sql)
		if err != nil {
			return err
		}
		rows.Close()
		return rows.Err()
	})
}

func TestClientsSeeNoErrorWhileTheSchemaIsAppliedAgain(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	done := make(chan struct{})
	var g errgroup.Group
	for _, sql := range []string{
		`SELECT * FROM queen.log_pop_v1('q', 'p', '__QUEUE_MODE__', 1, 1, 'w')`,
		`SELECT * FROM queen.log_pop_wildcard_bin_v1('q', '__QUEUE_MODE__', 1, 1, 'w', FALSE, 1, 'all', '')`,
		`SELECT queen.log_pop_specific_v1('q', 'p', '__QUEUE_MODE__', 1, 1, 'w', TRUE, 'all', '')`,
		`SELECT queen.log_push_multi_v1('{q}', '{p}', '{1}', ARRAY['\x000102030405060708090a0b0c0d0e0f'::bytea], '{-2}', ARRAY['\x00'::bytea])`,
		`SELECT queen.log_ack_by_hash_v1('00000000-0000-0000-0000-000000000000', 'g', '', '{}', '{}')`,
	} {
		g.Go(loop(done, func() error { return call(t.Context(), db, sql) }))
	}
	require.NoError(t, reapply(t, done, func(int) error {
		_, err := schema.Apply(t.Context(), db, schema.Options{Force: true})
		return err
	}))
	require.NoError(t, g.Wait())
}

// A function must be dropped to change its result type, while clients have prepared statements that
// call it directly or through other functions.
func TestClientsSeeNoErrorWhileAFunctionChangesItsResult(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	version := func(n int) map[string]string {
		columns, values := "a INT", "1"
		if n%2 == 1 {
			columns, values = "a INT, b TEXT", "1, 'x'"
		}
		return map[string]string{"procedures/f.sql": `
			DROP FUNCTION IF EXISTS queen.f(INT);
			CREATE FUNCTION queen.f(p INT) RETURNS TABLE (` + columns + `) LANGUAGE plpgsql AS
				$$ BEGIN RETURN QUERY SELECT ` + values + `; END $$;
			CREATE OR REPLACE FUNCTION queen.outer_f() RETURNS BIGINT LANGUAGE plpgsql AS
				$$ BEGIN RETURN (SELECT sum(a) FROM queen.f(1)); END $$;`}
	}
	applyVersion := func(n int) error {
		_, err := schema.ApplyFS(t.Context(), db, corpus(t, version(n)), schema.Options{})
		return err
	}
	require.NoError(t, applyVersion(0))
	done := make(chan struct{})
	var g errgroup.Group
	for _, sql := range []string{`SELECT * FROM queen.f(1)`, `SELECT queen.outer_f()`, `SELECT a FROM queen.f(2) WHERE a = 1`} {
		for range 2 {
			g.Go(loop(done, func() error { return call(t.Context(), db, sql) }))
		}
	}
	require.NoError(t, reapply(t, done, applyVersion))
	require.NoError(t, g.Wait())
}

// A session keeps a function in its plan if it was replaced during the parse. Applications and older
// services do not discard such a plan by themselves, and an upgrade may fail before its last file.
func TestAnUpgradeDiscardsThePlansOfAllSessions(t *testing.T) {
	t.Parallel()
	for name, fails := range map[string]bool{"that succeeds": false, "that fails": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testDiscardedPlans(t, fails)
		})
	}
}

func testDiscardedPlans(t *testing.T, fails bool) {
	t.Helper()
	db := pgtest.New(t)
	session := func() func(sql string) error {
		conn, err := db.Session(t.Context())
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		return func(sql string) error {
			_, err := conn.PgConn().Exec(t.Context(), sql).ReadAll()
			return err
		}
	}
	application, owner := session(), session()
	const create = `CREATE FUNCTION queen.f() RETURNS TABLE (a INT) LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY SELECT 1; END $$;`
	require.NoError(t, owner(create+`CREATE TABLE queen.t (n INT);
		CREATE FUNCTION queen.caller() RETURNS INT LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT a FROM queen.f(), queen.t); END $$`))
	require.NoError(t, owner(`BEGIN; LOCK TABLE queen.t`))
	var first sync.WaitGroup
	first.Go(func() { _ = application(`SELECT queen.caller()`) }) // the call that is under way may fail
	require.Eventually(t, func() bool {
		return scan[bool](t, db, `SELECT EXISTS (SELECT FROM pg_locks WHERE relation = 'queen.t'::regclass AND NOT granted
			AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))`)
	}, time.Minute, time.Millisecond)
	require.NoError(t, owner(`DROP FUNCTION queen.f();`+create+`COMMIT`))
	first.Wait()

	files := map[string]string{"procedures/drops.sql": `DROP FUNCTION IF EXISTS queen.other();`}
	if fails {
		files["triggers.sql"] = `SELECT 1 / 0;`
	}
	_, err := schema.ApplyFS(t.Context(), db, corpus(t, files), schema.Options{})
	require.Equal(t, fails, err != nil, err)
	require.NoError(t, application(`SELECT queen.caller()`))
}

// reapply applies several times, then stops the clients.
func reapply(t *testing.T, done chan struct{}, apply func(n int) error) error {
	t.Helper()
	defer close(done)
	var errs []error
	for n := range longtest.Pick(2, 10) {
		errs = append(errs, apply(n+1))
	}
	return errors.Join(errs...)
}
