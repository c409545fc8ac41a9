package schema

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
)

// Check returns nil if this build may use the database: either all its files are recorded with its
// generation, or the database is newer and still compatible. It returns ErrServerTooOld,
// ErrEncoding, ErrTooNew, ErrNotReady or a database error.
func Check(ctx context.Context, db *pgdb.DB) error {
	files, err := embedded()
	if err != nil {
		return err
	}
	return db.Do(ctx, "check schema", func(ctx context.Context, conn *pgx.Conn) error {
		if err := checkServer(ctx, conn); err != nil {
			return err
		}
		rec, err := readRecord(ctx, conn)
		if err != nil {
			return explainRead(err, db.Config())
		}
		if newer, err := rec.newer(); newer {
			return err
		}
		if rec.exists && len(rec.files) == 0 {
			return checkByHand(ctx, conn)
		}
		if !rec.complete(files.all()) {
			return fmt.Errorf("%w: generation %d is needed, the database has %d or is being upgraded",
				ErrNotReady, Generation, rec.generation)
		}
		return nil
	})
}

// Installed returns the highest generation that has written to the database, or 0 if none is recorded.
func Installed(ctx context.Context, db *pgdb.DB) (generation int, err error) {
	err = db.Do(ctx, "read the schema's generation", func(ctx context.Context, conn *pgx.Conn) error {
		rec, err := readRecord(ctx, conn)
		generation = rec.generation
		return err
	})
	return generation, err
}

// checkByHand accepts a database whose record is empty because an operator applied the files with
// psql; the operator is then responsible for the version. The record is also briefly empty during
// the first Apply, which is recognised by its lock, and in a dump without data, which is accepted only if
// RepairCopy can recreate its rows.
func checkByHand(ctx context.Context, conn *pgx.Conn) error {
	appliers, err := lockers(ctx, conn, appliersLock, lockID)
	if err != nil {
		return err
	}
	if len(appliers) > 0 {
		return fmt.Errorf("%w: it is being applied", ErrNotReady)
	}
	var repairable bool
	if err := conn.QueryRow(ctx, `SELECT to_regprocedure('queen.copy_rows_v1()') IS NOT NULL`).Scan(&repairable); err != nil {
		return fmt.Errorf("look for the repair of copies: %w", err)
	}
	if !repairable {
		return fmt.Errorf("%w: queen.schema_files is empty, and the schema is incomplete or older than generation %d", ErrNotReady, Generation)
	}
	return nil
}

// checkServer rejects a PostgreSQL version that is too old. It also rejects a database that is not UTF8, where
// PostgreSQL cannot store every JSON text, unless Queen is installed in it already.
func checkServer(ctx context.Context, conn *pgx.Conn) error {
	var number int
	var version, encoding, database string
	var installed bool
	err := conn.QueryRow(ctx, `SELECT current_setting('server_version_num')::int, current_setting('server_version'),
		current_setting('server_encoding'), current_database(), EXISTS (
			SELECT 1 FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
			WHERE n.nspname = 'queen' AND c.relname IN ('schema_files', 'queues'))`).Scan(&number, &version, &encoding, &database, &installed)
	if err != nil {
		return fmt.Errorf("read the server's version and encoding: %w", err)
	}
	if err := admitServer(number, version); err != nil || encoding == "UTF8" || installed {
		return err
	}
	return fmt.Errorf("%w: database %q is %s; create one with CREATE DATABASE queen TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'",
		ErrEncoding, database, encoding)
}

func admitServer(number int, name string) error {
	if number < minServerVersion {
		return fmt.Errorf("%w: this server is PostgreSQL %s", ErrServerTooOld, name)
	}
	return nil
}
