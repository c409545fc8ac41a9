package schema

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	queensql "github.com/queenmq/queen/sql"
)

// functionForm captures the name of the function that a statement defines.
var functionForm = regexp.MustCompile(`^CREATE OR REPLACE FUNCTION ([\w.]+)`)

// filesIn returns the embedded files whose names have a prefix.
func filesIn(t *testing.T, prefix string) (found []file) {
	t.Helper()
	files, err := embedded()
	require.NoError(t, err)
	for _, f := range files.all() {
		if strings.HasPrefix(f.name, prefix) {
			found = append(found, f)
		}
	}
	require.NotEmpty(t, found, prefix)
	return found
}

func TestEveryFileIsApplied(t *testing.T) {
	t.Parallel()
	var present, applied []string
	require.NoError(t, fs.WalkDir(queensql.Files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			present = append(present, name)
		}
		return err
	}))
	for _, f := range filesIn(t, "") {
		applied = append(applied, f.name)
	}
	require.ElementsMatch(t, present, applied)
}

func TestFilesAreShort(t *testing.T) {
	t.Parallel()
	for _, f := range filesIn(t, "") {
		require.LessOrEqual(t, strings.Count(f.text, "\n"), 600, "split %s", f.name)
	}
}

func TestProceduresOpenWithTheirPurposeAndLocks(t *testing.T) {
	t.Parallel()
	for _, f := range filesIn(t, "procedures/") {
		require.Contains(t, regexp.MustCompile(`^(--[^\n]*\n)+`).FindString(f.text), "\n-- Locks", f.name)
	}
}

func TestProceduresDefineEachFunctionOnceAndNothingElse(t *testing.T) {
	t.Parallel()
	definedIn := map[string]string{}
	for _, f := range filesIn(t, "procedures/") {
		for _, statement := range split(f.text) {
			require.Regexp(t, functionForm, statement, f.name)
			require.Contains(t, statement, "AS $$", "%s: the repair finds a body by its quotes", f.name)
			name := functionForm.FindStringSubmatch(statement)[1]
			require.Empty(t, definedIn[name], "%s is defined again in %s", name, f.name)
			definedIn[name] = f.name
		}
	}
}

func TestTablesHaveNoHistory(t *testing.T) {
	t.Parallel()
	for _, f := range filesIn(t, "tables/") {
		for _, statement := range split(f.text) {
			require.NotRegexp(t, `^(ALTER|UPDATE|DELETE|TRUNCATE)|\b(ADD|DROP) `, statement, "%s: this belongs in a migration", f.name)
		}
	}
}

// alreadyThere looks only at the first column of a statement.
func TestAStatementAddsOneColumn(t *testing.T) {
	t.Parallel()
	for _, f := range filesIn(t, "migrations/") {
		for _, statement := range split(f.text) {
			require.LessOrEqual(t, strings.Count(statement, "ADD COLUMN"), 1, "%s: %s", f.name, statement)
		}
	}
}

func TestOldServerVersionIsRejected(t *testing.T) {
	t.Parallel()
	err := admitServer(140011, "14.11")
	require.ErrorIs(t, err, ErrServerTooOld)
	require.ErrorContains(t, err, "14.11")
	require.NoError(t, admitServer(150000, "15.0"))
}

func TestFingerprintFollowsTheFiles(t *testing.T) {
	t.Parallel()
	sum, err := Fingerprint()
	require.NoError(t, err)
	require.Regexp(t, `^[0-9a-f]{64}$`, sum)
}
