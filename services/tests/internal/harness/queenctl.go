package harness

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Queenctl returns the path of the queenctl binary: the one that QUEEN_CTL_BIN names, or else a
// build that the tests of the package share.
func Queenctl(t testing.TB) string {
	t.Helper()
	path, err := current.queenctl()
	require.NoError(t, err)
	return path
}
