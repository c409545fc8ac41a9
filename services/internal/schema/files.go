package schema

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"slices"
	"strings"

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

	mainFile      = "schema.sql"
	procedureGlob = "procedures/*.sql"
)

// formerFiles names the files that earlier builds of this generation had and this one does not. Their rows stay in
// the record, because those builds need them to stay ready. The list can be emptied when Generation is raised.
var formerFiles []string

// file is one embedded SQL file.
type file struct {
	name string // "schema.sql" or the procedure's base name
	text string
	sha  string

	objects []object // the objects that the file creates; set only by Apply
}

// load reads the embedded files in the order of application.
func load(fsys fs.FS) ([]file, error) {
	names, err := fs.Glob(fsys, procedureGlob)
	if err != nil {
		return nil, fmt.Errorf("list the procedure files: %w", err)
	}
	slices.Sort(names)
	files := make([]file, 0, len(names)+1)
	for _, name := range append([]string{mainFile}, names...) {
		text, err := fs.ReadFile(fsys, name)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		sum := sha256.Sum256(text)
		files = append(files, file{
			name: strings.TrimPrefix(name, "procedures/"), text: string(text), sha: hex.EncodeToString(sum[:]),
		})
	}
	return files, nil
}

func fileNames(files []file) []string {
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = f.name
	}
	return names
}

func embedded() ([]file, error) { return load(queensql.Files) }

// Fingerprint identifies the embedded files and their generation. Builds with equal fingerprints
// produce the same schema and record.
func Fingerprint() (string, error) {
	files, err := embedded()
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "generation %d, compatible %d\n", Generation, MinCompatible)
	for _, f := range files {
		fmt.Fprintf(sum, "%s %s\n", f.name, f.sha)
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}
