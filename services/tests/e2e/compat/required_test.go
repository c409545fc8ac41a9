package compat_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// requiredNames returns the names that Queen keeps from the original Queen, by kind.
func requiredNames(t *testing.T) map[string][]string {
	t.Helper()
	names := map[string][]string{}
	for line := range strings.Lines(string(current.read(t, "services/internal/schema/testdata/required.txt"))) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		kind, name := words[0], words[1]
		names[kind] = append(names[kind], name)
		for _, column := range words[2:] {
			names["column"] = append(names["column"], name+"."+column)
		}
	}
	return names
}

func TestRequiredNamesExist(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	current.Migrate(t, db, false)
	existing := map[string][]string{}
	for kind, query := range map[string]string{
		"table":    `SELECT schemaname || '.' || tablename FROM pg_tables`,
		"column":   `SELECT attrelid::regclass || '.' || attname FROM pg_attribute WHERE NOT attisdropped`,
		"index":    `SELECT schemaname || '.' || indexname FROM pg_indexes`,
		"trigger":  `SELECT tgname::text FROM pg_trigger`,
		"function": `SELECT pronamespace::regnamespace || '.' || proname FROM pg_proc`,
	} {
		existing[kind] = harness.Value[[]string](t, db, `SELECT ARRAY(`+query+`)`)
	}
	// These pages are generated from the services' settings.
	pages := source{string(current.read(t, variablesPage)), string(current.read(t, "docs/internals/tuning.md"))}
	existing["variable"] = pages.find("`(" + variableName + ")`")

	required := requiredNames(t)
	require.Len(t, required, len(existing), "each kind has names")
	for kind, names := range required {
		require.Empty(t, missing(names, existing[kind]), "each %s must exist", kind)
	}
}
