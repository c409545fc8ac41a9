package app

import (
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLimitGivesWayToLiveMemoryButNotBeyondGOMEMLIMIT(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	const target, most = 64 * mib, 100 * mib
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(most))
	var extra atomic.Int64
	stop := LimitHeap(func() int64 { return target + extra.Load() })
	becomes := func(limit int64) {
		t.Helper()
		require.Eventually(t, func() bool {
			runtime.GC()
			return debug.SetMemoryLimit(-1) == limit
		}, 30*time.Second, time.Millisecond)
	}
	becomes(target)
	held := make([]byte, 90*mib)
	becomes(most)
	runtime.KeepAlive(held)
	becomes(target)
	extra.Store(mib)
	becomes(target + mib)
	stop()
	becomes(most)
}
