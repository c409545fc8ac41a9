package schema

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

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

// checkKnown rejects a record that lists files of this generation which this build neither has nor
// had, because a later build wrote them. Unknown files of older generations have been renamed or removed and are ignored.
func (r record) checkKnown(files []file) error {
	var strange []string
	for name, e := range r.files {
		known := slices.Contains(formerFiles, name) || slices.ContainsFunc(files, func(f file) bool { return f.name == name })
		if !known && e.generation >= Generation {
			strange = append(strange, name)
		}
	}
	if len(strange) == 0 {
		return nil
	}
	slices.Sort(strange)
	return fmt.Errorf("%w: %s (generation %d)", ErrUnknownFiles, strings.Join(strange, ", "), Generation)
}

// outdated returns the files that were never applied or have changed since.
func (r record) outdated(files []file) []file {
	var todo []file
	for _, f := range files {
		if r.files[f.name].sha != f.sha {
			todo = append(todo, f)
		}
	}
	return todo
}

// complete reports whether every file is recorded with this build's generation. During an upgrade,
// the unchanged files still have the old one.
func (r record) complete(files []file) bool {
	return !slices.ContainsFunc(files, func(f file) bool { return r.files[f.name].generation < Generation })
}
