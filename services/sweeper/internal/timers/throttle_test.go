package timers

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// callTime is how long a call takes in these tests.
const callTime = 2 * ms

// onBusyDatabase runs a test with a timer backlog while other sessions are active.
func onBusyDatabase(t *testing.T, cfg Config, timers, partitions int, run func(b *bubble)) {
	t.Helper()
	inBubble(t, cfg, func(b *bubble) {
		b.db.others = true
		b.db.cost[callClaim], b.db.cost[callFire] = callTime, callTime
		b.db.add(timers, 0)
		for i, timer := range b.db.timers {
			timer.Partition = fmt.Sprint("part-", i%partitions)
		}
		run(b)
	})
}

func TestBacklogYieldsToOtherSessions(t *testing.T) {
	t.Parallel()
	drained := map[bool]time.Duration{}
	for _, others := range []bool{false, true} {
		onBusyDatabase(t, defaults(), 2000, 100, func(b *bubble) {
			b.db.others = others
			report, _ := b.s.pass(b.Context())
			require.Equal(b, 2000, report.Fired)
			require.Zero(b, report.Stale)
			fires := b.calls(callFire)
			require.Equal(b, FireClaims*callTime, fires[0], "the first batch never waits")
			require.Equal(b, FirePartitions, b.db.sizes(callFire)[0])
			require.NotEmpty(b, b.calls(callOthers))
			last, size := len(fires)-1, b.db.sizes(callFire)[len(fires)-1]
			if others {
				require.Equal(b, YieldPartitions, size)
				require.Equal(b, callTime*(1+YieldFactor), fires[last]-fires[last-1], "each call is followed by a sleep")
			} else {
				require.Equal(b, FirePartitions, size)
				require.Equal(b, callTime, fires[last]-fires[last-1])
				require.NotContains(b, b.db.sizes(callClaim), defaults().ClaimBatch/YieldClaimSplit)
			}
			drained[others] = report.Elapsed
		})
	}
	require.Greater(t, drained[true], 3*drained[false])
}

func TestCallsAreSerializedWhileYielding(t *testing.T) {
	t.Parallel()
	onBusyDatabase(t, defaults(), 2000, 100, func(b *bubble) {
		_, _ = b.s.pass(b.Context())
		var calls []fakeCall
		for _, c := range b.db.calls {
			if at := c.at.Sub(b.began); (c.name == callClaim || c.name == callFire) && at > 100*ms {
				calls = append(calls, c)
			}
		}
		require.NotEmpty(b, calls)
		for i := 1; i < len(calls); i++ {
			require.GreaterOrEqual(b, calls[i].at.Sub(calls[i-1].at), callTime)
		}
		require.Contains(b, b.db.sizes(callClaim), defaults().ClaimBatch/YieldClaimSplit)
	})
}

// A small number of timers is delivered without any delay.
func TestSmallDrainDoesNotCheckForOtherSessions(t *testing.T) {
	t.Parallel()
	onBusyDatabase(t, defaults(), FirePartitions, FirePartitions, func(b *bubble) {
		report, _ := b.s.pass(b.Context())
		require.Equal(b, FirePartitions, report.Fired)
		require.Len(b, b.calls(callFire), 1)
		require.Empty(b, b.calls(callOthers))
		require.Equal(b, 2*callTime, report.Elapsed, "a claim, and a fire")
	})
}

func TestYieldSleepIsBounded(t *testing.T) {
	t.Parallel()
	for cost, want := range map[time.Duration]time.Duration{
		YieldMax/YieldFactor - ms: YieldMax - YieldFactor*ms, YieldMax / YieldFactor: YieldMax, YieldMax/YieldFactor + ms: YieldMax,
	} {
		onBusyDatabase(t, defaults(), 100, 100, func(b *bubble) {
			b.db.cost[callFire] = cost
			_, _ = b.s.pass(b.Context())
			fires := b.calls(callFire)
			last := len(fires) - 1
			require.Equal(b, want, fires[last]-fires[last-1]-cost)
		})
	}
}

// Yielding must not make a lease expire.
func TestYieldingEndsAfterHalfOfTheLease(t *testing.T) {
	t.Parallel()
	cfg := defaults()
	cfg.Lease = time.Second
	onBusyDatabase(t, cfg, 2000, 100, func(b *bubble) {
		report, _ := b.s.pass(b.Context())
		require.Zero(b, report.Stale)
		require.Equal(b, report.Claimed, report.Fired, "what was claimed is fired")
		var resting, after int
		fires := b.calls(callFire)
		for i := 1; i < len(fires); i++ {
			switch pause := fires[i] - fires[i-1] - callTime; {
			case fires[i-1] >= cfg.Lease/2:
				require.Zero(b, pause)
				after++
			case pause > 0:
				resting++
			}
		}
		require.NotZero(b, resting)
		require.NotZero(b, after)
	})
}

func TestShutdownInterruptsYieldSleep(t *testing.T) {
	t.Parallel()
	onBusyDatabase(t, defaults(), 2000, 100, func(b *bubble) {
		b.db.cost[callFire] = 50 * ms
		b.start()
		b.advance(500 * ms)
		for rested := time.Duration(0); rested <= 55*ms || rested > 75*ms; b.advance(ms) { // advance until the drain is sleeping
			fires := b.calls(callFire)
			rested = b.at() - fires[len(fires)-1]
		}
		began, fires := time.Now(), len(b.calls(callFire))
		b.stop()
		require.Less(b, time.Since(began), 20*ms)
		require.Len(b, b.calls(callFire), fires)
	})
}

// Under constant load, unlimited yielding would delay timers without bound.
func TestYieldingEndsWhenTimersStayLate(t *testing.T) {
	t.Parallel()
	inBubble(t, defaults(), func(b *bubble) {
		h := &b.s.lateTracker
		h.observe(LateThreshold - 1)
		b.advance(2 * YieldLimit)
		h.observe(LateThreshold - 1)
		require.False(b, h.exceeded(), "timers that are hardly late")
		h.observe(LateThreshold)
		b.advance(YieldLimit - 1)
		h.observe(time.Hour)
		require.False(b, h.exceeded(), "late for less than its time")
		b.advance(1)
		require.True(b, h.exceeded())
		h.observe(LateThreshold)
		require.True(b, h.exceeded(), "until timers are hardly late again")
		h.observe(LateThreshold - 1)
		require.False(b, h.exceeded())
	})
	onBusyDatabase(t, defaults(), 2000, 100, func(b *bubble) {
		for _, timer := range b.db.timers {
			timer.deliver = timer.deliver.Add(-LateThreshold)
		}
		b.s.lateTracker.late = time.Now().Add(-YieldLimit)
		_, _ = b.s.pass(b.Context())
		fires := b.calls(callFire)
		last := len(fires) - 1
		require.Equal(b, callTime, fires[last]-fires[last-1])
		require.Equal(b, FirePartitions, b.db.sizes(callFire)[last])
		require.Empty(b, b.calls(callOthers))
	})
}
