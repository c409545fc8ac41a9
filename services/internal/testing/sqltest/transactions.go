package sqltest

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// InTx runs fn in a transaction that is then committed.
func (b *Bench) InTx(fn func(ctx context.Context, tx pgx.Tx)) {
	b.T.Helper()
	require.NoError(b.T, b.DB.Do(b.T.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			fn(ctx, tx)
			return nil
		})
	}))
}

// Undone runs fn in a transaction that is then rolled back.
func (b *Bench) Undone(fn func(ctx context.Context, tx pgx.Tx)) {
	b.T.Helper()
	b.InTx(func(ctx context.Context, tx pgx.Tx) {
		savepoint, err := tx.Begin(ctx)
		require.NoError(b.T, err)
		fn(ctx, savepoint)
		require.NoError(b.T, savepoint.Rollback(ctx))
	})
}

// Inside runs fn while the transaction of a statement is open, and commits it afterwards.
func (b *Bench) Inside(statement string, fn func(), args ...any) {
	b.T.Helper()
	b.InTx(func(ctx context.Context, tx pgx.Tx) {
		_, err := tx.Exec(ctx, statement, args...)
		require.NoError(b.T, err)
		fn()
	})
}

// WhileRunning runs fn while the transaction of a statement is open, and commits it once another
// session waits for it.
func (b *Bench) WhileRunning(statement string, fn func()) {
	b.T.Helper()
	b.InTx(func(ctx context.Context, tx pgx.Tx) {
		_, err := tx.Exec(ctx, statement)
		require.NoError(b.T, err)
		fn()
		require.NoError(b.T, WaitUntilBlocked(ctx, tx, 1))
	})
}

// WaitUntilBlocked returns when n sessions of this database wait for a lock
// that tx's session holds.
func WaitUntilBlocked(ctx context.Context, tx pgx.Tx, n int) error {
	for {
		var blocked int
		if err := tx.QueryRow(ctx, `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND pg_backend_pid() = ANY (pg_blocking_pids(pid))`).Scan(&blocked); err != nil {
			return err
		}
		if blocked >= n {
			return nil
		}
		if _, err := tx.Exec(ctx, `SELECT pg_sleep(0.002)`); err != nil {
			return err
		}
		// pg_stat_activity is cached for the duration of a transaction.
		if _, err := tx.Exec(ctx, `SELECT pg_stat_clear_snapshot()`); err != nil {
			return err
		}
	}
}

// Reads counts the sequential scans of a table, the rows fetched through its indexes, and its fetched TOAST chunks.
type Reads struct{ Scans, Rows, Chunks int64 }

// ReadsOf returns how much a call reads from each of some tables of the schema queen. It runs the
// call in a transaction on session, so that plans stay cached between calls, and rolls it back.
func (b *Bench) ReadsOf(session *pgx.Conn, tables []string, call string, args ...any) map[string]Reads {
	b.T.Helper()
	ctx := b.T.Context()
	tx, err := session.Begin(ctx)
	require.NoError(b.T, err)
	defer func() { _ = tx.Rollback(ctx) }()
	count := func(table string) (r Reads) {
		require.NoError(b.T, tx.QueryRow(ctx, `SELECT s.seq_scan, s.idx_tup_fetch, coalesce(t.idx_tup_fetch, 0)
			FROM pg_catalog.pg_stat_xact_user_tables AS s
			JOIN pg_catalog.pg_class AS c ON c.oid = s.relid
			LEFT JOIN pg_catalog.pg_stat_xact_all_tables AS t ON t.relid = c.reltoastrelid
			WHERE s.schemaname = 'queen' AND s.relname = $1`, table).Scan(&r.Scans, &r.Rows, &r.Chunks))
		return r
	}
	reads := map[string]Reads{}
	for _, table := range tables {
		reads[table] = count(table)
	}
	_, err = tx.Exec(ctx, call, args...)
	require.NoError(b.T, err, call)
	for table, before := range reads {
		after := count(table)
		reads[table] = Reads{after.Scans - before.Scans, after.Rows - before.Rows, after.Chunks - before.Chunks}
	}
	return reads
}
