// Package configtest has helpers for tests of configuration.
package configtest

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/config"
)

// Environment unsets inherited variables that start with one of prefixes or with a prefix that
// every service reads, and then sets pairs. It changes the process environment, so the test cannot
// run in parallel.
func Environment(t *testing.T, prefixes []string, pairs ...string) {
	t.Helper()
	prefixes = append([]string{"QUEEN_", "PG", "DB_", "METRICS_", "LOG_", "RUST_LOG", "HOSTNAME"}, prefixes...)
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		for _, prefix := range prefixes {
			if strings.HasPrefix(name, prefix) {
				t.Setenv(name, "") // restores it afterwards
				require.NoError(t, os.Unsetenv(name))
			}
		}
	}
	for i := 0; i < len(pairs); i += 2 {
		t.Setenv(pairs[i], pairs[i+1])
	}
}

// Documented requires that file mentions every variable of spec in backquotes. A mention is the
// full name, a wildcard (`OTEL_*`), or a suffix (`_MAX`) on a line whose first name has the same
// prefix.
//
// Deprecated: The manual's pages of variables are generated, and the generator checks that they are complete.
func Documented(t *testing.T, file string, spec any) {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	quoted := regexp.MustCompile("`[A-Z_][A-Z0-9_*]+`")
	for _, variable := range config.Values(spec) {
		found := false
		for line := range strings.Lines(string(text)) {
			names := quoted.FindAllString(line, -1)
			for i := range names {
				found = found || describes(strings.Trim(names[0], "`"), strings.Trim(names[i], "`"), variable.Key)
			}
		}
		require.True(t, found, "%s does not describe %s", file, variable.Key)
	}
}

// describes reports whether name refers to variable. first is the first name on the same line.
func describes(first, name, variable string) bool {
	if family, ok := strings.CutSuffix(name, "*"); ok {
		return family != "QUEEN_" && strings.HasPrefix(variable, family) // QUEEN_* would match nearly every variable
	}
	if strings.HasPrefix(name, "_") {
		start, ok := strings.CutSuffix(variable, name)
		return ok && strings.HasPrefix(first, start+"_")
	}
	return name == variable
}
