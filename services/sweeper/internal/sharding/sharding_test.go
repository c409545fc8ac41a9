package sharding

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFromWrapsAround(t *testing.T) {
	t.Parallel()
	require.Len(t, From(0), Count)
	require.Equal(t, []int16{63, 0, 1}, From(-1)[:3])
	require.Equal(t, []int16{5, 6}, From(69)[:2])
}
