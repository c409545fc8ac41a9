package schema

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"slices"

	queensql "github.com/queenmq/queen/sql"
)

const (
	// Generation numbers the releases of the schema. It increases with every release that changes
	// sql/, so that any two releases can be ordered. testdata/released.txt lists the shipped ones.
	Generation = 9
	// MinCompatible is the oldest generation of binary that may run on a database that this build
	// has upgraded. It is the previous generation, which keeps running during a rolling
	// upgrade.
	MinCompatible = 8
)

// file is one SQL file.
type file struct {
	name string // its path in sql/
	text string
}

// fileSet has the files of a build, by the step that applies them. sql/script.sh has the same order.
type fileSet struct {
	schemas    []file
	tables     []file
	procedures []file // applied in one transaction
	triggers   []file
}

func embedded() (fileSet, error) { return load(queensql.Files) }

func load(fsys fs.FS) (set fileSet, err error) {
	for step, patterns := range map[*[]file][]string{
		&set.schemas:    {"schema.sql"},
		&set.tables:     {"migrations/*/tables.sql", "tables/*.sql"},
		&set.procedures: {"procedures/*.sql", "procedures/*/*.sql", "privileges.sql", "migrations/*/procedures.sql"},
		&set.triggers:   {"triggers.sql"},
	} {
		if *step, err = readFiles(fsys, patterns); err != nil {
			return fileSet{}, err
		}
	}
	return set, nil
}

// readFiles returns the matches of each pattern in byte order of their names.
func readFiles(fsys fs.FS, patterns []string) (files []file, err error) {
	for _, pattern := range patterns {
		names, err := fs.Glob(fsys, pattern)
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", pattern, err)
		}
		for _, name := range names {
			text, err := fs.ReadFile(fsys, name)
			if err != nil {
				return nil, fmt.Errorf("read %s: %w", name, err)
			}
			files = append(files, file{name: name, text: string(text)})
		}
	}
	return files, nil
}

// all returns the files in the order of application.
func (s fileSet) all() []file { return slices.Concat(s.schemas, s.tables, s.procedures, s.triggers) }

func checksum(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// Fingerprint identifies the embedded files and their generation. Builds with equal fingerprints
// produce the same schema and record.
func Fingerprint() (string, error) {
	files, err := embedded()
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "generation %d, compatible %d\n", Generation, MinCompatible)
	fmt.Fprintf(sum, "objects %s\n", checksum(objectList))
	for _, f := range files.all() {
		fmt.Fprintf(sum, "%s %s\n", f.name, checksum(f.text))
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}
