// Package longtest separates long, large and timing-bound tests from the quick ones.
// `make test-long` runs them by setting QUEEN_TEST_LONG=1.
package longtest

import (
	"os"
	"testing"
)

// Enabled reports whether long tests should run.
func Enabled() bool { return os.Getenv("QUEEN_TEST_LONG") == "1" }

// Skip skips the test unless long tests are enabled.
func Skip(tb testing.TB) {
	tb.Helper()
	if !Enabled() {
		tb.Skip("long test: run make test-long, or set QUEEN_TEST_LONG=1")
	}
}

// Pick returns long when long tests are enabled, and short otherwise.
func Pick[T any](short, long T) T {
	if Enabled() {
		return long
	}
	return short
}
