package schema

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"

	"github.com/queenmq/queen/services/internal/logging"
)

const (
	// lockID is the session advisory lock that serialises appliers.
	lockID = 778120010

	minServerVersion = 150000

	lockBudgetDefault = time.Minute
	turnBudgetDefault = 2 * time.Minute
)

// Options configures Apply. The zero value is valid.
type Options struct {
	// LockBudget is the total time that Apply may wait for other sessions' locks. Zero means one
	// minute.
	LockBudget time.Duration
	// TurnBudget is how long Apply may wait for another applier. Zero means two minutes.
	TurnBudget time.Duration
	// Force applies every file again, even if it is recorded as applied.
	Force bool
	// Logger receives progress messages. Nil discards them.
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	if o.LockBudget <= 0 {
		o.LockBudget = lockBudgetDefault
	}
	if o.TurnBudget <= 0 {
		o.TurnBudget = turnBudgetDefault
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// Result describes what Apply did.
type Result struct {
	Applied []string // files that were executed, in order
	Newer   bool     // the database is of a newer generation; nothing was applied
	// Found is the generation that the database had before, or 0 if it had no schema.
	Found int
	// Repaired names the objects that were missing or changed and have been restored.
	Repaired []string
}

// Apply brings the database to this build's schema. It is safe to call from
// any number of processes at once and on a database under traffic. It needs a
// connection that stays on one server session: direct, or a pooler in session
// mode. The errors are ErrServerTooOld, ErrEncoding, ErrTooNew, ErrUnknownFiles,
// ErrDamaged, ErrPrivilege, a *BlockedError, or the failing file and cause.
func Apply(ctx context.Context, db *pgdb.DB, opts Options) (Result, error) {
	files, err := embedded()
	if err != nil {
		return Result{}, err
	}
	return applyFiles(ctx, db, files, opts.withDefaults())
}

func applyFiles(ctx context.Context, db *pgdb.DB, files []file, opts Options) (Result, error) {
	for i, f := range files {
		var err error
		if files[i].objects, err = inventory(f.text); err != nil {
			return Result{}, fmt.Errorf("read %s: %w", f.name, err)
		}
	}
	conn, err := db.Session(ctx)
	if err != nil {
		return Result{}, err
	}
	// Closing the session also releases the advisory lock.
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	if err := checkServer(ctx, conn); err != nil {
		return Result{}, err
	}
	if err := checkEncoding(ctx, conn); err != nil {
		return Result{}, err
	}
	a := &applier{conn: conn, db: db, opts: opts, files: files}
	result, err := a.run(ctx)
	if err == nil {
		err = a.repairCopy(ctx)
	}
	return result, explain(err, db.Config())
}

type applier struct {
	conn   *pgx.Conn
	db     *pgdb.DB
	opts   Options
	files  []file
	pid    int32         // the backend's pid; a pooler reports a different one in the protocol
	waited time.Duration // total time spent waiting for locks

	lockTimeout time.Duration // the session's setting
}

// plan describes the work that an Apply has to do.
type plan struct {
	todo  []file // the files to execute
	lift  bool   // the recorded generation must be raised
	newer bool   // the database is newer, so nothing is applied
	found int    // the generation of the database
	other bool   // another build of this generation has applied its files

	damaged []string // damaged objects of files that are recorded as applied
}

func (p plan) done() bool { return p.newer || len(p.todo) == 0 && !p.lift }

func (a *applier) run(ctx context.Context) (Result, error) {
	// Plan without the lock first, so that a start with an unchanged schema only reads.
	p, err := a.plan(ctx)
	if err != nil || p.done() {
		return Result{Newer: p.newer, Found: p.found}, err
	}
	if err := a.lock(ctx); err != nil {
		return Result{}, err
	}
	// Another applier may have run in the meantime.
	if p, err = a.plan(ctx); err != nil || p.done() {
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
		err = fmt.Errorf("repair %s: %w", strings.Join(p.damaged, ", "), err)
	}
	return result, err
}

// carryOut applies the files of a plan and then verifies that the schema is complete.
func (a *applier) carryOut(ctx context.Context, p plan) (Result, error) {
	result := Result{Found: p.found}
	repaired := slices.Clone(p.damaged)
	if len(p.damaged) > 0 {
		if err := a.forget(ctx, p.todo); err != nil {
			return result, err
		}
	}
	for i, f := range p.todo {
		if err := a.apply(ctx, f, i == len(p.todo)-1); err != nil {
			_ = a.discardPlans(ctx) // the services go on with the files that were applied
			return result, fmt.Errorf("apply %s: %w", f.name, err)
		}
		mended, err := a.mend(ctx, f)
		if err != nil {
			return result, err
		}
		repaired = append(repaired, mended...)
		a.opts.Logger.InfoContext(ctx, "schema file applied", slog.String(logging.KeyFile, f.name))
		result.Applied = append(result.Applied, f.name)
	}
	if err := a.verify(ctx); err != nil {
		return result, err
	}
	slices.Sort(repaired)
	result.Repaired = slices.Compact(repaired)
	return result, a.lift(ctx)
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
	if err := rec.checkKnown(a.files); err != nil {
		return plan{}, err
	}
	if a.opts.Force {
		return plan{todo: a.files, lift: true, found: rec.generation}, nil
	}
	held, err := readCatalogue(ctx, a.conn)
	if err != nil {
		return plan{}, err
	}
	outdated, complete := rec.outdated(a.files), rec.complete(a.files)
	todo, damaged := held.repairs(a.files, outdated)
	other := complete && slices.ContainsFunc(outdated, func(f file) bool { return rec.files[f.name].sha != "" })
	return plan{todo: todo, lift: !complete, found: rec.generation, other: other, damaged: damaged}, nil
}

// lock waits for other appliers. It polls, because the blocking form would be one long statement under
// the session's statement timeout. The idle timeout comes first, so that a process that freezes or
// disappears loses the lock (invariant connection-timeouts).
func (a *applier) lock(ctx context.Context) error {
	if _, err := a.conn.Exec(ctx, `SET idle_session_timeout = '10s'`); err != nil {
		return fmt.Errorf("set the idle timeout: %w", err)
	}
	const held = `l.locktype = 'advisory' AND l.classid = 0 AND l.objid = $1::int::oid AND l.objsubid = 1 AND l.granted
		AND l.database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())`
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
		if late := time.Since(began) > a.opts.TurnBudget; late || time.Since(logged) >= waitLogInterval {
			pids, err := a.lockers(ctx, held, lockID)
			if err != nil {
				return err
			}
			if late {
				return &BlockedError{Statement: statement, Waited: a.opts.TurnBudget, Sessions: a.describe(ctx, pids)}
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

// apply executes one file piece by piece and records it. Plans are discarded only after the last file,
// because a session that plans again while functions are being dropped is more likely to fail.
func (a *applier) apply(ctx context.Context, f file, last bool) error {
	pieces, err := split(f.text)
	if err != nil {
		return err
	}
	for _, piece := range pieces {
		skip, err := a.alreadyThere(ctx, piece)
		if err != nil {
			return err
		}
		if skip {
			continue
		}
		if err := a.execute(ctx, piece); err != nil {
			return err
		}
	}
	// This comes before the record, so that the next run repeats it after a crash.
	if last {
		if err := a.discardPlans(ctx); err != nil {
			return err
		}
	}
	err = a.execute(ctx, `INSERT INTO queen.schema_files (name, sha256, generation, min_compatible)
		VALUES ($1, $2, $3, $4) ON CONFLICT (name) DO UPDATE
		SET sha256 = excluded.sha256, generation = excluded.generation,
		    min_compatible = excluded.min_compatible, applied_at = now()`, f.name, f.sha, Generation, MinCompatible)
	if err != nil {
		return fmt.Errorf("record the file: %w", err)
	}
	return nil
}

// lift raises the recorded generation of the unchanged files. Check accepts the database only once
// all files have this generation.
func (a *applier) lift(ctx context.Context) error {
	err := a.execute(ctx, `UPDATE queen.schema_files SET generation = $1, min_compatible = $2
		WHERE name = ANY($3) AND generation < $1`, Generation, MinCompatible, fileNames(a.files))
	if err != nil {
		return fmt.Errorf("record the generation: %w", err)
	}
	return nil
}
