package schema

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
)

const (
	// lockID is the session advisory lock that serialises appliers.
	lockID = 778120010
	// appliersLock is the condition on a row l of pg_locks that it is the granted lock $1.
	appliersLock = `l.locktype = 'advisory' AND l.classid = 0 AND l.objid = $1::int::oid AND l.objsubid = 1 AND l.granted
		AND l.database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())`

	minServerVersion = 150000
)

// Options configures Apply. The zero value is valid.
type Options struct {
	// Force applies the files even if the database is up to date.
	Force bool
	// Logger receives progress messages. Nil discards them.
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// Result describes what Apply did.
type Result struct {
	Applied []string // all files in their order, or none
	Newer   bool     // the database is of a newer generation; nothing was applied
	// Found is the generation that the database had before, or 0 if it had no schema.
	Found int
	// Repaired names the objects that were missing or changed and have been restored.
	Repaired []string
}

// Apply brings the database to this build's schema. It is safe to call from
// any number of processes at once and on a database under traffic. It needs a
// connection that stays on one server session: direct, or a pooler in session
// mode. It waits for other sessions' locks until ctx ends, and logs who holds them.
// The errors are ErrServerTooOld, ErrEncoding, ErrTooNew, ErrDamaged, ErrPrivilege,
// or the failing file and cause.
func Apply(ctx context.Context, db *pgdb.DB, opts Options) (Result, error) {
	files, err := embedded()
	if err != nil {
		return Result{}, err
	}
	expected, err := expectedObjects()
	if err != nil {
		return Result{}, err
	}
	return applyFiles(ctx, db, files, expected, opts.withDefaults())
}

func applyFiles(ctx context.Context, db *pgdb.DB, files fileSet, expected []object, opts Options) (Result, error) {
	conn, err := db.Session(ctx)
	if err != nil {
		return Result{}, err
	}
	// Closing the session also releases the advisory lock.
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	if err := checkServer(ctx, conn); err != nil {
		return Result{}, err
	}
	a := &applier{conn: conn, db: db, opts: opts, files: files, expected: expected}
	result, err := a.run(ctx)
	if err == nil {
		err = a.repairCopy(ctx)
	}
	return result, explain(err, db.Config())
}

type applier struct {
	conn     *pgx.Conn
	db       *pgdb.DB
	opts     Options
	files    fileSet
	expected []object
	pid      int32 // the backend's pid; a pooler reports a different one in the protocol

	lockTimeout time.Duration // the session's setting
}

// plan describes what a database needs.
type plan struct {
	apply   bool
	newer   bool     // the database is newer, so nothing is applied
	found   int      // the generation of the database
	other   bool     // another build of this generation has applied its files
	damaged []damage // known only if these files were applied, because an upgrade also changes objects
}

func (a *applier) run(ctx context.Context) (Result, error) {
	// Plan without the lock first, so that a start with an unchanged schema only reads.
	p, err := a.plan(ctx)
	if err != nil || !p.apply {
		return Result{Newer: p.newer, Found: p.found}, err
	}
	if err := a.lock(ctx); err != nil {
		return Result{}, err
	}
	// Another applier may have run in the meantime.
	if p, err = a.plan(ctx); err != nil || !p.apply {
		return Result{Newer: p.newer, Found: p.found}, err
	}
	if err := a.prepare(ctx); err != nil {
		return Result{}, err
	}
	if p.other {
		a.opts.Logger.WarnContext(ctx, "the database has files of another build of this generation, which are replaced",
			slog.Int(logging.KeyGeneration, Generation))
	}
	result, err := a.carryOut(ctx, p)
	if err != nil && len(p.damaged) > 0 && !errors.Is(err, ErrDamaged) {
		err = fmt.Errorf("repair %v: %w", p.damaged, err)
	}
	return result, err
}

// carryOut applies the files, verifies that the schema is complete, and records them.
func (a *applier) carryOut(ctx context.Context, p plan) (result Result, err error) {
	result.Found = p.found
	if err = a.applyAll(ctx); err == nil {
		result.Repaired, err = a.mend(ctx, p.damaged)
	}
	// The services go on after a failure too. This comes before the record, so that the next run repeats it after a crash.
	if discardErr := a.discardPlans(ctx); err == nil {
		err = discardErr
	}
	if err != nil {
		return result, err
	}
	var sums []string
	for _, f := range a.files.all() {
		result.Applied, sums = append(result.Applied, f.name), append(sums, checksum(f.text))
	}
	return result, a.record(ctx, result.Applied, sums)
}

func (a *applier) applyAll(ctx context.Context) error {
	if err := a.applyStatements(ctx, a.files.schemas); err != nil {
		return err
	}
	// From now on an older build applies nothing, and this one starts again if it is interrupted.
	if err := a.record(ctx, []string{a.files.schemas[0].name}, []string{unfinished}); err != nil {
		return err
	}
	if err := a.applyStatements(ctx, a.files.tables); err != nil {
		return err
	}
	if err := a.applyProcedures(ctx); err != nil {
		return err
	}
	return a.applyStatements(ctx, a.files.triggers)
}

// applyStatements commits each statement by itself, so that no table stays locked while another is awaited.
func (a *applier) applyStatements(ctx context.Context, files []file) error {
	for _, f := range files {
		for _, statement := range split(f.text) {
			skip, err := a.alreadyThere(ctx, statement)
			if err == nil && !skip {
				err = a.execute(ctx, statement)
			}
			if err != nil {
				return fmt.Errorf("apply %s: %w", f.name, err)
			}
		}
		a.opts.Logger.InfoContext(ctx, "schema file applied", slog.String(logging.KeyFile, f.name))
	}
	return nil
}

// applyProcedures replaces all functions at once, so that a call finds those of one release, whatever the order of the files.
func (a *applier) applyProcedures(ctx context.Context) error {
	err := a.retry(ctx, "the transaction that replaces the procedures", func() error {
		return pgx.BeginFunc(ctx, a.conn, func(tx pgx.Tx) error {
			for _, f := range a.files.procedures {
				if _, err := tx.Exec(ctx, f.text); err != nil {
					return fmt.Errorf("apply %s: %w", f.name, err)
				}
			}
			return nil
		})
	})
	if err == nil {
		a.opts.Logger.InfoContext(ctx, "procedures replaced", slog.Int(logging.KeyApplied, len(a.files.procedures)))
	}
	return err
}

// discardPlans makes every session plan its statements again. PL/pgSQL misses the replacement of a function
// while it parses a statement that calls it, and then fails with that plan for as long as it keeps it.
// PostgreSQL discards all plans when a schema's row is written, which this grant does without changing a privilege.
func (a *applier) discardPlans(ctx context.Context) error {
	err := a.execute(ctx, `DO $$ BEGIN
		EXECUTE format('GRANT USAGE ON SCHEMA queen TO %s', (SELECT nspowner::regrole FROM pg_catalog.pg_namespace WHERE nspname = 'queen'));
	END $$`)
	if err != nil {
		return fmt.Errorf("discard the plans of other sessions: %w", err)
	}
	return nil
}

// plan compares the record and the catalogue with this build.
func (a *applier) plan(ctx context.Context) (plan, error) {
	rec, err := readRecord(ctx, a.conn)
	if err != nil {
		return plan{}, err
	}
	if newer, err := rec.newer(); newer {
		return plan{newer: true, found: rec.generation}, err
	}
	files := a.files.all()
	changed, complete := rec.changed(files), rec.complete(files)
	p := plan{found: rec.generation, other: complete && changed && rec.files[files[0].name].sha != unfinished}
	if !changed {
		if p.damaged, err = a.findDamage(ctx); err != nil {
			return plan{}, err
		}
	}
	p.apply = a.opts.Force || changed || !complete || len(p.damaged) > 0
	return p, nil
}

// lock waits for other appliers. It polls, because the blocking form would be one long statement under
// the session's statement timeout. The idle timeout comes first, so that a process that freezes or
// disappears loses the lock (invariant connection-timeouts).
func (a *applier) lock(ctx context.Context) error {
	if _, err := a.conn.Exec(ctx, `SET idle_session_timeout = '10s'`); err != nil {
		return fmt.Errorf("set the idle timeout: %w", err)
	}
	statement := fmt.Sprintf("advisory lock %d, which another applier holds", lockID)
	began := time.Now()
	for logged := began; ; {
		var got bool
		if err := a.conn.QueryRow(ctx, `SELECT pg_try_advisory_lock($1)`, lockID).Scan(&got); err != nil {
			return fmt.Errorf("take the appliers' lock: %w", err)
		}
		if got {
			return nil
		}
		if time.Since(logged) >= waitLogInterval {
			pids, err := lockers(ctx, a.conn, appliersLock, lockID)
			if err != nil {
				return err
			}
			logged = time.Now()
			a.logWait(ctx, statement, began, pids)
		}
		if err := pause(ctx); err != nil {
			return fmt.Errorf("wait for another applier: %w", err)
		}
	}
}

// prepare configures the session for DDL. Statements may run for long, and execute limits their lock waits.
// Function bodies are not checked, because they may refer to later files.
func (a *applier) prepare(ctx context.Context) error {
	settings := fmt.Sprintf(`SET statement_timeout = 0; SET lock_timeout = %d;
		SET check_function_bodies = off; SET search_path = ''`, lockTimeoutMin.Milliseconds())
	a.lockTimeout = lockTimeoutMin
	if _, err := a.conn.PgConn().Exec(ctx, settings).ReadAll(); err != nil {
		return fmt.Errorf("set session parameters: %w", err)
	}
	if err := a.conn.QueryRow(ctx, `SELECT pg_backend_pid()`).Scan(&a.pid); err != nil {
		return fmt.Errorf("read the session's process: %w", err)
	}
	return nil
}
