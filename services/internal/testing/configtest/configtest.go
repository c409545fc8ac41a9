// Package configtest has helpers for tests of configuration.
package configtest

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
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
