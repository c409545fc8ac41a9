package app

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const mib = 1 << 20

func TestPercent(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		live, floor uint64
		want        int
	}{
		{8 * mib, 64 * mib, 700},
		{16 * mib, 64 * mib, 300},
		{22 * mib, 64 * mib, 200},
		{64 * mib, 64 * mib, 200},
		{1 << 40, 64 * mib, 200},
		{0, 64 * mib, 1500},
		{4 * mib, 64 * mib, 1500},
		{8 * mib, 0, 200},
		{8 * mib, 1 << 62, 1<<31 - 1},
	} {
		require.Equal(t, tt.want, gcPercent(tt.live, tt.floor, 200), "%d of %d", tt.live, tt.floor)
	}
}

var sink []byte

// collections counts the collections while garbage is allocated.
func collections(garbage int) uint32 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range garbage / (64 << 10) {
		sink = make([]byte, 64<<10)
	}
	runtime.ReadMemStats(&after)
	return after.NumGC - before.NumGC
}

func TestASmallHeapIsCollectedSeldom(t *testing.T) { //nolint:paralleltest // the collector is the process's
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	runtime.GC()
	often := collections(512 * mib)
	stop := KeepHeapFloor(128*mib, 100)
	runtime.GC()
	seldom := collections(512 * mib)
	require.Less(t, seldom, often, "%d collections, and %d without", seldom, often)
	require.LessOrEqual(t, seldom, uint32(512/64))

	// A heap above the floor is collected at the normal percentage.
	held := make([]byte, 256*mib)
	require.Eventually(t, func() bool {
		runtime.GC()                                            // a collection that was already running when the sentinel was allocated does not free it
		percent := []metrics.Sample{{Name: "/gc/gogc:percent"}} // reading it with SetGCPercent could undo a change
		metrics.Read(percent)
		return percent[0].Value.Uint64() == 100
	}, time.Minute, time.Millisecond)
	runtime.KeepAlive(held)
	stop()
	require.Equal(t, 100, debug.SetGCPercent(100))
}
