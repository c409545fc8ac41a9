package schema

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
)

// copyFault is something that a restored or copied database lacks, as queen.copy_faults_v1 reports it.
type copyFault struct {
	Text   string
	Repair string // the statement, or "" if this role cannot repair it
}

func (f copyFault) repairable() bool { return f.Repair != "" }

// RepairCopy restores what a dump, logical replication or pg_upgrade does not copy: the positions of
// sequences, the grants of applications, the planner's statistics, and rows that the schema seeds or derives.
// It creates no object, and only reads a database that lacks nothing. It logs a warning for what its role
// cannot repair, and returns ErrDamaged if a table has lost data that others rely on. Apply includes it.
func RepairCopy(ctx context.Context, db *pgdb.DB, opts Options) error {
	conn, err := db.Session(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	return (&applier{conn: conn, db: db, opts: opts.withDefaults()}).repairCopy(ctx)
}

func (a *applier) repairCopy(ctx context.Context) error {
	if err := a.checkLosses(ctx); err != nil {
		return err
	}
	faults, err := a.copyFaults(ctx)
	if err == nil && slices.ContainsFunc(faults, copyFault.repairable) {
		faults, err = a.lockedCopyFaults(ctx)
	}
	if err != nil {
		return err
	}
	for _, f := range faults {
		if !f.repairable() {
			a.opts.Logger.WarnContext(ctx, "the database was copied and needs a repair", slog.String(logging.KeyReason, f.Text))
			continue
		}
		if err := a.execute(ctx, f.Repair); err != nil {
			return fmt.Errorf("%s: %w", f.Text, err)
		}
		a.opts.Logger.InfoContext(ctx, "the database was brought up to date", slog.String(logging.KeyReason, f.Text))
	}
	return nil
}

// lockedCopyFaults waits for other appliers and lists what they have left.
func (a *applier) lockedCopyFaults(ctx context.Context) ([]copyFault, error) {
	if err := a.lock(ctx); err != nil {
		return nil, err
	}
	if err := a.prepare(ctx); err != nil {
		return nil, err
	}
	return a.copyFaults(ctx)
}

func (a *applier) copyFaults(ctx context.Context) ([]copyFault, error) {
	return askCopy[copyFault](ctx, a.conn, "queen.copy_faults_v1()", "r_fault, coalesce(r_repair, '')")
}

// copyLoss is a table that lacks rows which cannot be recreated, as queen.copy_losses_v1 reports it.
type copyLoss struct {
	Text  string
	Total bool // none of the rows that were looked for is there
}

// checkLosses rejects a database in which a table has lost its data. A few missing rows get only a
// warning, because they must not keep the services from all other queues.
func (a *applier) checkLosses(ctx context.Context) error {
	losses, err := askCopy[copyLoss](ctx, a.conn, "queen.copy_losses_v1()", "r_fault, r_total")
	if err != nil {
		return err
	}
	var total []string
	for _, l := range losses {
		if l.Total {
			total = append(total, l.Text)
		} else {
			a.opts.Logger.WarnContext(ctx, "the database lacks rows", slog.String(logging.KeyReason, l.Text))
		}
	}
	if len(total) > 0 {
		return fmt.Errorf("%w: %s", ErrDamaged, strings.Join(total, "; "))
	}
	return nil
}

// askCopy returns the rows of one of the functions that examine a copy.
func askCopy[T any](ctx context.Context, conn *pgx.Conn, function, columns string) (found []T, err error) {
	// Files that were applied by hand may be older than this build, and a standby cannot be repaired.
	const possible = `SELECT coalesce(has_function_privilege(to_regprocedure($1), 'EXECUTE'), false)
		AND NOT current_setting('transaction_read_only')::bool`
	var ok bool
	if err = conn.QueryRow(ctx, possible, function).Scan(&ok); ok {
		rows, _ := conn.Query(ctx, `SELECT `+columns+` FROM `+function) // CollectRows returns the error
		found, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
	}
	if err != nil {
		return nil, fmt.Errorf("check whether the database is a copy: %w", err)
	}
	return found, nil
}
