package schema

import (
	"context"
	"io/fs"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
)

// LockID is the appliers' lock.
const LockID = lockID

// FormerFiles returns the names that only earlier builds of this generation have.
func FormerFiles() []string { return formerFiles }

// ApplyFS is like Apply with the given files instead of the embedded ones.
func ApplyFS(ctx context.Context, db *pgdb.DB, fsys fs.FS, opts Options) (Result, error) {
	files, err := load(fsys)
	if err != nil {
		return Result{}, err
	}
	return applyFiles(ctx, db, files, opts.withDefaults())
}

// Pieces returns all statements of the embedded files, in order.
func Pieces() ([]string, error) {
	files, err := embedded()
	if err != nil {
		return nil, err
	}
	var all []string
	for _, f := range files {
		pieces, err := split(f.text)
		if err != nil {
			return nil, err
		}
		all = append(all, pieces...)
	}
	return all, nil
}

// FilePieces returns the statements of each embedded file.
func FilePieces() (map[string][]string, error) {
	files, err := embedded()
	if err != nil {
		return nil, err
	}
	all := map[string][]string{}
	for _, f := range files {
		if all[f.name], err = split(f.text); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Unwatched lists the database objects that are missing from the inventory of the embedded files.
func Unwatched(ctx context.Context, db *pgdb.DB) ([]string, error) {
	files, err := embedded()
	if err != nil {
		return nil, err
	}
	var held catalogue
	err = db.Do(ctx, "read the catalogue", func(ctx context.Context, conn *pgx.Conn) (err error) {
		held, err = readCatalogue(ctx, conn)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		objects, err := inventory(f.text)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			delete(held[o.name], o.detail)
		}
	}
	maps.DeleteFunc(held, func(_ string, details map[string]string) bool { return len(details) == 0 })
	return slices.Sorted(maps.Keys(held)), nil
}
