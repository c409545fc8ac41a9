package schema_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// onLog calls fn with the text of every record.
type onLog struct {
	slog.Handler
	fn func(text string)
}

func (onLog) Enabled(context.Context, slog.Level) bool { return true }

func (h onLog) Handle(_ context.Context, r slog.Record) error {
	text := r.Message
	r.Attrs(func(a slog.Attr) bool { text += " " + a.String(); return true })
	h.fn(text)
	return nil
}

// withTable returns a database that has only the record and the tables queen.t and queen.other.
func withTable(t *testing.T, db *pgdb.DB) *pgdb.DB {
	t.Helper()
	require.NoError(t, <-upgrade(t, db, `CREATE TABLE IF NOT EXISTS queen.t (n INT PRIMARY KEY); CREATE TABLE queen.other (); CREATE SEQUENCE queen.s;`, nil))
	return db
}

// upgrade starts to apply one file, and returns the channel of the result.
func upgrade(t *testing.T, db *pgdb.DB, sql string, log func(string)) <-chan error {
	t.Helper()
	var opts schema.Options
	if log != nil {
		opts.Logger = slog.New(onLog{slog.DiscardHandler, log})
	}
	files, result := corpus(t, map[string]string{"tables/t.sql": sql}), make(chan error, 1)
	go func() {
		_, err := schema.ApplyFS(t.Context(), db, files, opts)
		result <- err
	}()
	return result
}

func TestALongHolderIsAwaitedOutsideTheQueue(t *testing.T) {
	t.Parallel()
	const addColumn, addIndex = `ALTER TABLE queen.t ADD COLUMN IF NOT EXISTS m INT;`, `CREATE INDEX IF NOT EXISTS i ON queen.t (n);`
	for name, c := range map[string]struct{ holder, statement string }{
		"a dump":                {`LOCK queen.t IN ACCESS SHARE MODE`, addColumn},
		"an open write":         {`INSERT INTO queen.t VALUES (0)`, addIndex},
		"a vacuum":              {`LOCK queen.t IN SHARE UPDATE EXCLUSIVE MODE`, addIndex},
		"a user of a sequence":  {`SELECT nextval('queen.s')`, `ALTER SEQUENCE queen.s RESTART;`},
		"a block of statements": {`SELECT FROM queen.t`, `DO $$ BEGIN LOCK queen.other; ` + addColumn + ` END $$;`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := withTable(t, open(t, pgtest.Empty(t)))
			holder := session(t, db, c.holder)
			session(t, db, `SELECT FROM queen.schema_files`) // outlasts the upgrade, and is not in its way
			waits := make(chan string, 100)
			applied := upgrade(t, db, c.statement, func(text string) {
				if strings.Contains(text, "waits for a lock") {
					waits <- text
				}
			})
			select {
			case text := <-waits:
				require.Contains(t, text, fmt.Sprintf("pid %d,", holder.PgConn().PID()))
			case err := <-applied:
				require.FailNow(t, "the upgrade did not wait", "%v", err)
			}

			// The rest after an attempt is over long before this loop is.
			for range 100 {
				exec(t, db, `BEGIN; LOCK queen.t, queen.other IN ROW EXCLUSIVE MODE NOWAIT; SET LOCAL lock_timeout = 1; SELECT nextval('queen.s'); COMMIT`)
				time.Sleep(30 * time.Millisecond)
			}
			require.Empty(t, applied)
			_, err := holder.Exec(t.Context(), "COMMIT")
			require.NoError(t, err)
			require.NoError(t, <-applied)
		})
	}
}

func TestAnUpgradeFinishesAlthoughTheTableIsNeverFree(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.PoolSize = 6
	db := withTable(t, open(t, cfg))
	done := make(chan struct{})
	var g errgroup.Group
	for _, seconds := range []string{"0.31", "0.37", "0.43"} {
		g.Go(loop(done, func() error { return call(t.Context(), db, `SELECT count(*), pg_sleep(`+seconds+`) FROM queen.t`) }))
	}
	await(t, db, `SELECT count(*) = 3 FROM pg_locks WHERE relation = 'queen.t'::regclass
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`)
	err := <-upgrade(t, db, `ALTER TABLE queen.t ADD COLUMN IF NOT EXISTS m INT;`, nil)
	close(done)
	require.NoError(t, err)
	require.NoError(t, g.Wait())
}

// A statement with a lock timeout of its own, or the victim of a deadlock, can fail before a poll sees its blocker.
func TestAnUpgradeOutlastsConflictsWhoseBlockerIsNotSeen(t *testing.T) {
	t.Parallel()
	const conflicts = `DO $$ BEGIN IF nextval('queen.s') <= %d THEN PERFORM pg_sleep_for(%s); RAISE lock_not_available; END IF; END $$;`
	for name, sql := range map[string]string{
		// The rest after the fourth attempt takes at least 3.2 s.
		"a rest beyond the idle timeout": "SET idle_session_timeout = '3s';\n" + fmt.Sprintf(conflicts, 4, `current_setting('lock_timeout')::interval`),
		// Rests that followed the lock timeout would take more than the budget.
		"many short attempts": fmt.Sprintf(conflicts, 21, `'0'`),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.NoError(t, <-upgrade(t, withTable(t, open(t, pgtest.Empty(t))), sql, nil))
		})
	}
}

func TestAnUpgradeDoesNotWaitForAnAutovacuum(t *testing.T) {
	t.Parallel()
	db := withTable(t, startServerWith(t, "on").db)
	// With one row on each page, this vacuum takes over ten minutes.
	exec(t, db, `ALTER TABLE queen.t ADD COLUMN filler TEXT DEFAULT repeat('x', 500),
		SET (fillfactor = 10, autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1);
		INSERT INTO queen.t SELECT generate_series(1, 5000)`)
	await(t, db, `SELECT EXISTS (SELECT FROM pg_locks WHERE relation = 'queen.t'::regclass AND mode = 'ShareUpdateExclusiveLock')`)
	require.NoError(t, <-upgrade(t, db, `ALTER TABLE queen.t ADD COLUMN IF NOT EXISTS m INT;`, nil))
}

func await(t *testing.T, db *pgdb.DB, condition string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !scan[bool](t, db, condition); time.Sleep(50 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), condition)
	}
}

func TestAFrozenApplierLosesItsTurn(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	frozen, thawed := make(chan struct{}), make(chan struct{})
	freeze := sync.OnceFunc(func() { close(frozen); <-thawed })
	first := upgrade(t, db, `SELECT;`, func(string) { freeze() })
	<-frozen
	err := <-upgrade(t, db, `SELECT;`, nil)
	close(thawed)
	require.NoError(t, err)
	require.Error(t, <-first, "it must not continue without the lock")
}
