package probe

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestProcessorTimeCoversDescendantsAndEndedChildren(t *testing.T) {
	t.Parallel()
	all := processes{
		1:  {UTime: 1000},
		10: {PPID: 1, UTime: 1, STime: 2, CUTime: 4, CSTime: 8},
		11: {PPID: 10, UTime: 16},
		12: {PPID: 11, STime: 32},
		20: {PPID: 1, UTime: 2000},
	}
	got, err := all.processorTime(10)
	require.NoError(t, err)
	require.Equal(t, 630*time.Millisecond, got)

	_, err = all.processorTime(10, 30)
	require.ErrorContains(t, err, "30 has exited")
}
