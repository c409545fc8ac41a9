package admission

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

// newTestController returns a controller whose budget is between 20 and 30.
func newTestController(t *testing.T, init int) *controller {
	t.Helper()
	cfg, err := Config{Slots: 30, Min: 20, Init: init}.resolve()
	require.NoError(t, err)
	l := newController(cfg)
	return &l
}

// busy returns the sample of a tick with an exhausted budget and a flush cycle of 10 ms.
func busy(oldest time.Duration) sample {
	return sample{exhausted: true, oldest: oldest, groups: groupSample{count: 50, commits: 500, cycle: 10 * ms}}
}

func TestBoundsFollowFromThePool(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		cfg            Config
		min, init, max int
	}{
		"default pool":    {Config{}, 21, 21, 32},
		"large pool":      {Config{Slots: 144}, 96, 96, 128},
		"larger pool":     {Config{Slots: 240}, 128, 128, 128},
		"medium pool":     {Config{Slots: 44}, 29, 29, 44},
		"small pool":      {Config{Slots: 8}, 8, 8, 8},
		"two slots":       {Config{Slots: 2}, 2, 2, 2},
		"one slot":        {Config{Slots: 1}, 1, 1, 1},
		"given":           {Config{Slots: 30, Min: 5, Init: 10, Max: 20}, 5, 10, 20},
		"above the pool":  {Config{Slots: 30, Min: 40, Init: 50, Max: 60}, 30, 30, 30},
		"init below min":  {Config{Slots: 30, Min: 10, Init: 5, Max: 20}, 10, 10, 20},
		"max below floor": {Config{Slots: 30, Max: 10}, 10, 10, 10},
	} {
		cfg, err := tc.cfg.resolve()
		require.NoError(t, err)
		require.Equal(t, [3]int{tc.min, tc.init, tc.max}, [3]int{cfg.Min, cfg.Init, cfg.Max}, name)
	}
}

func TestBudgetGrowsToItsMaximumWhileItIsUsedUp(t *testing.T) {
	t.Parallel()
	l := newTestController(t, 20)
	require.Equal(t, []decision{{grow, "", 20, 22}}, l.step(busy(15*ms)))
	require.Empty(t, l.step(sample{groups: busy(0).groups}), "the budget was not used up")
	for range 10 {
		l.step(busy(15 * ms))
	}
	require.Equal(t, 30, l.budget)
	require.Empty(t, l.step(busy(15*ms)))
}

func TestBudgetShrinksWhenTransactionsWaitSeveralCycles(t *testing.T) {
	t.Parallel()
	l := newTestController(t, 30)
	require.Empty(t, l.step(busy(40*ms)), "four cycles are allowed")
	require.Empty(t, l.step(busy(41*ms)), "one late tick is not enough")
	require.Equal(t, []decision{{shrink, "", 30, 27}}, l.step(busy(41*ms)))
	for range 20 {
		l.step(busy(41 * ms))
	}
	require.Equal(t, 20, l.budget, "not below the floor")
}

func TestBudgetNeverShrinksOnAWideningCycle(t *testing.T) {
	t.Parallel()
	l := newTestController(t, 30)
	l.step(busy(15 * ms))
	wide := busy(time.Second)
	for cycle := 13 * ms; cycle < 200*ms; cycle += cycle * 3 / 10 {
		wide.groups.cycle = cycle
		require.Empty(t, l.step(wide), cycle)
	}
	for range 50 { // a cycle that stays long becomes the smoothed cycle
		l.step(wide)
	}
	require.Equal(t, 20, l.budget)
}

func TestBudgetHoldsWithoutAVisibleCycle(t *testing.T) {
	t.Parallel()
	l := newTestController(t, 30)
	l.step(busy(15 * ms))
	for range 10 { // the disk has stalled completely
		require.Empty(t, l.step(sample{exhausted: true, oldest: time.Second, groups: groupSample{commits: 1, count: 1}}))
	}
}

// The database is saturated above 24 transactions. The controller finds that level, stays there,
// and probes above it less and less often.
func TestBudgetSettlesBelowTheLevelThatIsTooHigh(t *testing.T) {
	t.Parallel()
	l := newTestController(t, 20)
	var changes, last, steps int
	run := func(ticks int, tooMany func(int) bool) {
		changes, steps = 0, 0
		for i := range ticks {
			age := 15 * ms
			if tooMany(l.budget) {
				age = 50 * ms
			}
			if len(l.step(busy(age))) > 0 {
				changes++
				last = i
			}
			if tooMany(l.budget) {
				steps++
			}
		}
	}
	above := func(budget int) bool { return budget > 24 }
	run(100, above)
	run(1000, above)
	require.Less(t, changes, 60, "last in tick %d", last)
	require.Less(t, steps, 60, "ticks above the level")
	require.InDelta(t, 24, l.budget, 3)
	run(300, func(int) bool { return false })
	require.Equal(t, 30, l.budget, "it grows again when the reason is gone")
}

func TestFastCommitsPinTheBudgetAndSlowOnesUnpinIt(t *testing.T) {
	t.Parallel()
	l := newTestController(t, 20)
	fast, slow := sample{commitTime: 599 * time.Microsecond}, sample{commitTime: 600 * time.Microsecond}
	require.Empty(t, l.step(fast))
	require.Empty(t, l.step(fast))
	require.Empty(t, l.step(sample{}), "too few commits to tell")
	require.Empty(t, l.step(slow))
	require.Empty(t, l.step(fast))
	require.Empty(t, l.step(fast))
	require.Equal(t, []decision{{pin, "", 20, 30}}, l.step(fast), "NoSync is clamped to Max")
	late := busy(time.Second)
	late.commitTime = fast.commitTime
	for range 10 {
		require.Empty(t, l.step(late))
	}
	require.Empty(t, l.step(slow))
	require.Empty(t, l.step(slow))
	require.Equal(t, []decision{{unpin, "", 30, 20}}, l.step(slow))
}

func capped(done int) sample {
	s := sample{}
	s.classes[Push] = classSample{capped: true, done: done}
	return s
}

func TestARaisedCapStaysIfMoreCompletes(t *testing.T) {
	t.Parallel()
	l := newTestController(t, 20)
	require.Equal(t, []decision{{raise, "push", 20, 22}}, l.step(capped(1000)))
	require.Equal(t, []decision{{keep, "push", 22, 22}}, l.step(capped(1050)))
	require.Equal(t, []decision{{raise, "push", 22, 24}}, l.step(capped(1050)))
	require.Equal(t, []decision{{revert, "push", 24, 22}}, l.step(capped(1102)), "not 5 %% more")
	for range backoffTicks {
		require.Empty(t, l.step(capped(1102)))
	}
	require.Equal(t, []decision{{raise, "push", 22, 24}}, l.step(capped(1102)))
	require.Equal(t, 20, l.classes[Ack].cap, "each class has its own cap")
}

func TestCapsEndAtTheLargestBudget(t *testing.T) {
	t.Parallel()
	l := newTestController(t, 20)
	for done := 1000; done < 1_000_000; done += done / 10 {
		l.step(capped(done))
	}
	require.Equal(t, 30, l.classes[Push].cap)
	require.Empty(t, l.step(capped(1)))
}

func TestPopCapIsEvaluatedByTheOldestReadyPartition(t *testing.T) {
	t.Parallel()
	before := classSample{capped: true, aged: true, age: 100 * ms, depth: 1000, done: 1000}
	for name, tc := range map[string]struct {
		after classSample
		want  string
	}{
		"younger":                   {classSample{age: 90 * ms, depth: 1000, done: 500}, keep},
		"not much younger":          {classSample{age: 91 * ms, depth: 5000, done: 5000}, revert},
		"young enough":              {classSample{age: 10 * ms, depth: 1000, done: 500}, keep},
		"worse":                     {classSample{age: 101 * ms, depth: 1199, done: 2000}, revert},
		"worse under more load":     {classSample{age: 200 * ms, depth: 1200, done: 950}, hold},
		"worse with fewer pops":     {classSample{age: 200 * ms, depth: 1200, done: 949}, revert},
		"the same":                  {classSample{age: 100 * ms, depth: 9000, done: 9000}, revert},
		"nothing is ready any more": {classSample{}, keep},
	} {
		l := newTestController(t, 20)
		first, second := sample{}, sample{}
		first.classes[Pop], second.classes[Pop] = before, tc.after
		second.classes[Pop].aged = true
		require.Equal(t, []decision{{raise, "pop", 20, 22}}, l.step(first), name)
		made := l.step(second)
		require.Len(t, made, 1, name)
		require.Equal(t, tc.want, made[0].what, name)
		if tc.want == hold { // a later tick decides
			second.classes[Pop].age = 90 * ms
			require.Equal(t, []decision{{keep, "pop", 22, 22}}, l.step(second))
		}
	}
}

func TestCommitsCloserThanTheGapFormOneGroup(t *testing.T) {
	t.Parallel()
	tr := commitGroups{gap: 300 * time.Microsecond}
	now := time.Unix(0, 0)
	for range 4 {
		for range 10 {
			tr.commit(now)
			now = now.Add(300 * time.Microsecond)
		}
		now = now.Add(7 * ms)
	}
	require.Equal(t, groupSample{count: 4, commits: 40, cycle: 10 * ms}, tr.take())
	tr.commit(now)
	require.Equal(t, groupSample{count: 1, commits: 1}, tr.take(), "one cycle is too few")
	tr.commit(now.Add(301 * time.Microsecond))
	tr.commit(now.Add(602 * time.Microsecond))
	require.Equal(t, groupSample{count: 2, commits: 2, cycle: 301 * time.Microsecond}, tr.take())
}
