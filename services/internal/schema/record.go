package schema

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
)

// unfinished stands for the checksum of the first file while the files are being applied.
const unfinished = ""

// entry is one row of queen.schema_files.
type entry struct {
	sha        string
	generation int
}

// record is the content of queen.schema_files.
type record struct {
	exists        bool // the table exists
	files         map[string]entry
	generation    int // the highest generation of any file; 0 if none is recorded
	minCompatible int
}

func readRecord(ctx context.Context, conn *pgx.Conn) (record, error) {
	rec := record{files: map[string]entry{}}
	const look = `SELECT EXISTS (SELECT 1 FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
		WHERE n.nspname = 'queen' AND c.relname = 'schema_files')`
	if err := conn.QueryRow(ctx, look).Scan(&rec.exists); err != nil {
		return rec, fmt.Errorf("look for the schema record: %w", err)
	}
	if !rec.exists {
		return rec, nil
	}
	rows, err := conn.Query(ctx, `SELECT name, sha256, generation, min_compatible FROM queen.schema_files`)
	if err != nil {
		return rec, fmt.Errorf("read the schema record: %w", err)
	}
	var name, sum string
	var generation, minCompatible int
	_, err = pgx.ForEachRow(rows, []any{&name, &sum, &generation, &minCompatible}, func() error {
		rec.files[name] = entry{sha: sum, generation: generation}
		rec.generation = max(rec.generation, generation)
		rec.minCompatible = max(rec.minCompatible, minCompatible)
		return nil
	})
	if err != nil {
		return rec, fmt.Errorf("read the schema record: %w", err)
	}
	return rec, nil
}

// newer reports whether a later generation has written to the database. It returns ErrTooNew if
// that generation is not compatible with this build.
func (r record) newer() (bool, error) {
	if r.generation <= Generation {
		return false, nil
	}
	if r.minCompatible > Generation {
		return true, fmt.Errorf("%w: it is of generation %d and admits binaries from %d, this one is %d",
			ErrTooNew, r.generation, r.minCompatible, Generation)
	}
	return true, nil
}

// changed reports whether a file was never applied or has changed since. Rows of other files do not matter.
func (r record) changed(files []file) bool {
	return slices.ContainsFunc(files, func(f file) bool { return r.files[f.name].sha != checksum(f.text) })
}

// complete reports whether every file is recorded with this build's generation. During an upgrade,
// only the first one is.
func (r record) complete(files []file) bool {
	return !slices.ContainsFunc(files, func(f file) bool { return r.files[f.name].generation < Generation })
}

// record writes the rows of some files.
func (a *applier) record(ctx context.Context, names, checksums []string) error {
	err := a.execute(ctx, `INSERT INTO queen.schema_files (name, sha256, generation, min_compatible)
		SELECT unnest($1::text[]), unnest($2::text[]), $3, $4 ON CONFLICT (name) DO UPDATE
		SET sha256 = excluded.sha256, generation = excluded.generation,
		    min_compatible = excluded.min_compatible, applied_at = now()`, names, checksums, Generation, MinCompatible)
	if err != nil {
		return fmt.Errorf("record the files: %w", err)
	}
	return nil
}
