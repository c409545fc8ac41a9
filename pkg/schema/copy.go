package schema

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/pgdb"
)

// copyFault is something that a restored or copied database lacks, as queen.copy_faults_v1 reports it.
type copyFault struct {
	Text   string
	Repair string // the statement, or "" if this role cannot repair it
}

func (f copyFault) repairable() bool { return f.Repair != "" }

// RepairCopy restores what a dump, logical replication or pg_upgrade does not copy: the positions of
// sequences, the grants of applications and the planner's statistics. It creates no object, and only
// reads a database that lacks nothing. It logs a warning for what its role cannot repair. Apply includes it.
func RepairCopy(ctx context.Context, db *pgdb.DB, opts Options) error {
	conn, err := db.Session(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	return (&applier{conn: conn, db: db, opts: opts.withDefaults()}).repairCopy(ctx)
}

func (a *applier) repairCopy(ctx context.Context) error {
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

func (a *applier) copyFaults(ctx context.Context) (faults []copyFault, err error) {
	// Files that were applied by hand may be older than this build, and a standby cannot be repaired.
	const possible = `SELECT coalesce(has_function_privilege(to_regprocedure('queen.copy_faults_v1()'), 'EXECUTE'), false)
		AND NOT current_setting('transaction_read_only')::bool`
	var ok bool
	if err = a.conn.QueryRow(ctx, possible).Scan(&ok); ok {
		rows, _ := a.conn.Query(ctx, `SELECT r_fault, coalesce(r_repair, '') FROM queen.copy_faults_v1()`) // CollectRows returns the error
		faults, err = pgx.CollectRows(rows, pgx.RowToStructByPos[copyFault])
	}
	if err != nil {
		return nil, fmt.Errorf("check whether the database is a copy: %w", err)
	}
	return faults, nil
}
