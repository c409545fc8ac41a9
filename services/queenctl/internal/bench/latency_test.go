package bench

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPercentilesAreWithinOnePercent(t *testing.T) {
	t.Parallel()
	var h histogram
	for n := range time.Duration(1000) {
		h.add((n + 1) * time.Millisecond)
	}
	got := h.latency()
	require.InEpsilonSlice(t, []float64{500, 900, 990}, []float64{got.P50, got.P90, got.P99}, 0.01)
	require.Equal(t, 1000.0, got.Max)
}
