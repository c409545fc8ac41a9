package signal_test

import (
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/signal"
)

// timerHints counts the hints for sweepers.
type timerHints struct {
	signal.Peers
	sent atomic.Int64
	last time.Time
}

func (h *timerHints) TimerDue(at time.Time) {
	h.sent.Add(1)
	h.last = at
}

func TestOnlyEarlierTimersAreAnnounced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &timerHints{}
		a := &signal.Announcer{Peers: h}
		// The database's clock differs from the local one, so only the duration is compared.
		schedule := func(in time.Duration) { a.TimerDue(due.Add(in), in) }
		expectHint := func(want bool, in time.Duration) {
			t.Helper()
			before := h.sent.Load()
			schedule(in)
			require.Equal(t, want, h.sent.Load() > before, in)
			if want {
				require.Equal(t, due.Add(in), h.last)
			}
		}
		const week = 7 * 24 * time.Hour
		expectHint(true, week)
		for range 1000 {
			schedule(week)
		}
		require.EqualValues(t, 1, h.sent.Load())
		expectHint(false, week+time.Second)
		expectHint(true, week-time.Nanosecond)
		expectHint(true, time.Minute)
		expectHint(false, time.Hour)

		time.Sleep(time.Minute - time.Nanosecond)
		expectHint(false, time.Nanosecond) // equal to the announced time
		time.Sleep(time.Nanosecond)
		expectHint(true, time.Hour) // the announced time has passed
		expectHint(false, week)

		expectHint(true, 0)
		expectHint(true, 0) // a sweeper may have polled between the two
		expectHint(true, -time.Hour)
		expectHint(true, math.MinInt64)
		expectHint(true, math.MaxInt64)
		expectHint(true, week)
	})
}

// Each broker announces its own timers, because another broker's hint may have been lost.
func TestEachBrokerAnnouncesItsOwnTimers(t *testing.T) {
	t.Parallel()
	h := &timerHints{}
	a, b := &signal.Announcer{Peers: h}, &signal.Announcer{Peers: h}
	a.TimerDue(due, time.Hour)
	b.TimerDue(due, time.Hour)
	b.TimerDue(due, time.Hour)
	require.EqualValues(t, 2, h.sent.Load())
}

func TestConcurrentLaterTimersSendNoHints(t *testing.T) {
	t.Parallel()
	h := &timerHints{}
	a := &signal.Announcer{Peers: h}
	a.TimerDue(due, time.Hour)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 10_000 {
				a.TimerDue(due, 2*time.Hour)
			}
		})
	}
	wg.Wait()
	require.EqualValues(t, 1, h.sent.Load())
}

func TestTimerDueDoesNotAllocate(t *testing.T) {
	a := &signal.Announcer{Peers: &timerHints{}}
	a.TimerDue(due, time.Hour)
	require.Zero(t, testing.AllocsPerRun(100, func() { a.TimerDue(due, 2*time.Hour) }))
	require.Zero(t, testing.AllocsPerRun(100, func() { a.TimerDue(due, 0) }))
}

// BenchmarkTimerDue measures the cost of a timer that needs no hint.
func BenchmarkTimerDue(b *testing.B) {
	a := &signal.Announcer{Peers: &timerHints{}}
	a.TimerDue(due, time.Hour)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			a.TimerDue(due, 2*time.Hour)
		}
	})
}
