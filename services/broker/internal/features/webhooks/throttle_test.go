package webhooks

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRateIsReachedButNotExceededWithLateTimers(t *testing.T) {
	t.Parallel()
	for _, rate := range []float64{0.5, 3, 50, 5000} {
		var th throttle
		start, begun := time.Now(), 0
		th.setRate(&rate, start)
		for now := start; now.Before(start.Add(10 * time.Second)); now = th.next().Add(2 * time.Millisecond) {
			for ; !th.next().After(now); begun++ {
				th.begin(now)
			}
		}
		require.LessOrEqual(t, float64(begun), 10*rate)
		require.GreaterOrEqual(t, float64(begun), 9.9*rate)
	}
}

func TestIdleTimeAllowsNoBurst(t *testing.T) {
	t.Parallel()
	var th throttle
	now := time.Now()
	th.setRate(new(100.0), now)
	th.begin(now)
	now = now.Add(time.Hour)
	require.Equal(t, 1, th.allows(now, 0))
	th.begin(now)
	require.Equal(t, now.Add(10*time.Millisecond), th.next())
}

func TestOnlyFailuresInTenPartitionsSlowDown(t *testing.T) {
	t.Parallel()
	var th throttle
	for i := range 100 {
		th.fail(strconv.Itoa(i % 9))
	}
	require.Zero(t, th.interval())
	th.fail("tenth")
	require.Equal(t, time.Second, th.interval())
	th.forgetFailures()
	th.fail("eleventh")
	require.Zero(t, th.interval())
}
