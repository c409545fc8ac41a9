package wire_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

func TestWithinCountsBytesAndTokens(t *testing.T) {
	t.Parallel()
	f := wire.ReadObject([]byte(`{"m":{"a":[1,"x,y"]}}`), wire.NewNames("m"))
	require.True(t, f.Within("m", 15, 7))
	require.False(t, f.Within("m", 14, 7))
	require.False(t, f.Within("m", 15, 6))
}

func TestRequiredLeasesAreLimited(t *testing.T) {
	t.Parallel()
	read := func(n int) error {
		_, _, err := wire.ReadTransaction([]byte(`{"operations":[{"type":"ack","transactionId":"t","partitionId":"0190a000-0000-7000-8000-000000000000"}],"requiredLeases":["a"` + strings.Repeat(`,"a"`, n-1) + `]}`))
		return err
	}
	require.NoError(t, read(wire.MaxStrings))
	require.ErrorContains(t, read(wire.MaxStrings+1), "more than 100000 elements")
}
