package schema

import (
	"context"
	"encoding/csv"
	"io/fs"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
)

// LockID is the appliers' lock.
const LockID = lockID

// ApplyFS is like Apply with the given files instead of the embedded ones. It expects no objects.
func ApplyFS(ctx context.Context, db *pgdb.DB, fsys fs.FS, opts Options) (Result, error) {
	files, err := load(fsys)
	if err != nil {
		return Result{}, err
	}
	return applyFiles(ctx, db, files, nil, opts.withDefaults())
}

// Texts returns the embedded files, in order.
func Texts() (texts []string, err error) {
	files, err := embedded()
	for _, f := range files.all() {
		texts = append(texts, f.text)
	}
	return texts, err
}

// ForgetObjects makes Apply ignore objects.csv, so that an outdated one can be written anew.
func ForgetObjects() { objectList = "" }

// ListObjects returns the objects of a database in the format of objects.csv.
func ListObjects(ctx context.Context, db *pgdb.DB) (string, error) {
	var list strings.Builder
	err := db.Do(ctx, "list the objects", func(ctx context.Context, conn *pgx.Conn) error {
		objects, err := readObjects(ctx, conn, true)
		if err != nil {
			return err
		}
		var rows [][]string
		for _, o := range objects {
			rows = append(rows, []string{o.Name, o.Table, o.Detail, o.Create})
		}
		return csv.NewWriter(&list).WriteAll(rows)
	})
	return list.String(), err
}
