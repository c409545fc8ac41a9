package retention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// work runs one pass on a backlog of 10 ms steps, and returns how many steps the phase made.
func (b *fixture) work(t *testing.T, q fakeQueue, step, phase string) (steps int) {
	t.Helper()
	b.addPartitions(b.queue(q), 1000, 1, 2*time.Hour)
	b.db.cost[step] = 10 * time.Millisecond
	report := b.once()
	require.True(t, report.Phase(phase).Unfinished)
	require.InDelta(t, PhaseTime, report.Phase(phase).Elapsed, float64(2*YieldMax))
	return len(b.db.named(step))
}

func TestBacklogYieldsToOtherSessions(t *testing.T) {
	t.Parallel()
	retained := fakeQueue{all: time.Hour}
	flatOut := int(PhaseTime / (10 * time.Millisecond))
	for name, c := range map[string]struct {
		others      func(time.Time) bool
		least, most int
	}{
		"alone":                     {nil, flatOut, flatOut},
		"others at work":            {func(time.Time) bool { return true }, flatOut/(1+YieldFactor) - 1, flatOut/(1+YieldFactor) + 2},
		"others seen now and then":  {func(now time.Time) bool { return now.UnixMilli()/100%5 == 0 }, flatOut/(1+YieldFactor) - 1, flatOut / 2},
		"others that left long ago": {func(now time.Time) bool { return now.UnixMilli() < bubbleStart+100 }, flatOut/(1+YieldFactor) + 20, flatOut - 20},
	} {
		bubbleCase(t, name, Config{}, func(t *testing.T, b *fixture) {
			b.db.others = c.others
			steps := b.work(t, retained, "RetentionStep", PhaseRetention)
			require.GreaterOrEqual(t, steps, c.least)
			require.LessOrEqual(t, steps, c.most)
		})
	}
}

// bubbleStart is the initial synctest time, in Unix milliseconds.
const bubbleStart = 946684800000

func TestEvictionsAreNotThrottled(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.others = func(time.Time) bool { return true }
		steps := b.work(t, fakeQueue{maxWait: time.Hour}, "EvictStep", PhaseEviction)
		require.Equal(t, int(PhaseTime/(10*time.Millisecond)), steps)
		require.Empty(t, b.db.named("OthersAtWork"))
	})
}

// passOf runs a leader's next pass and reports whether its steps were followed by polls, which
// precede every pause.
func (b *fixture) passOf(l *leader) (report Report, yielded bool) {
	b.t.Helper()
	polls := len(b.db.named("OthersAtWork"))
	report, err := l.pass(b.t.Context())
	require.NoError(b.t, err)
	return report, len(b.db.named("OthersAtWork")) > polls
}

func TestNoPhaseYieldsWhileOneIsBehind(t *testing.T) {
	t.Parallel()
	for phase, step := range map[string]string{PhaseRetention: "SharedRetentionStep", PhaseTxns: "SharedTxnsStep"} {
		bubbleCase(t, phase, Config{}, func(t *testing.T, b *fixture) {
			b.db.others, b.db.shallow = func(time.Time) bool { return true }, 50
			b.db.cost[step] = 100 * time.Millisecond
			q := b.queue(fakeQueue{all: time.Hour})
			add := func(steps int) {
				for _, l := range b.addPartitions(q, steps*sharedPartitions, 1, 2*time.Hour) {
					l.txns = l.segments
				}
			}
			l := b.newLeader()
			add(30)
			for i, want := range []struct {
				steps               int64
				yielded, unfinished bool
			}{{5, true, true}, {20, false, true}, {5, false, false}} {
				report, yielded := b.passOf(l)
				require.Equal(t, want.steps*sharedPartitions, report.Phase(phase).Partitions, "cycle %d", i)
				require.Equal(t, want.yielded, yielded, "cycle %d", i)
				require.Equal(t, want.unfinished, report.Phase(phase).Unfinished, "cycle %d", i)
			}
			add(2)
			report, _ := b.passOf(l)
			require.Equal(t, 2*(1+YieldFactor)*b.db.cost[step], report.Phase(phase).Elapsed, "it has caught up, and yields again")
		})
	}
}

func TestPausesOfOtherPhasesDoNotDelayOneThatIsBehind(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.others = func(time.Time) bool { return true }
		b.db.cost["RetentionStep"], b.db.cost["TxnsStep"] = YieldAfter, YieldAfter
		b.addPartitions(b.queue(fakeQueue{all: time.Hour}), 500, 1, 2*time.Hour)[0].txns = ago(1, time.Hour)
		report, _ := b.passOf(b.newLeader())
		require.Equal(t, YieldAfter, report.Phase(PhaseTxns).Elapsed)
	})
}

// The phase runs out of time because it reads many unconsumed partitions, while it deletes a few old rows.
func TestUnconsumedPartitionsDoNotCountAsBeingBehind(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.others = func(time.Time) bool { return true }
		b.db.cost["RetentionPage"], b.db.cost["RetentionStep"] = PhaseTime/2, YieldAfter
		for i, l := range b.addPartitions(b.queue(fakeQueue{completed: time.Hour}), 6*pagePartitions, 1, 48*time.Hour) {
			if i%pagePartitions == 0 {
				l.consumed = 1
			}
		}
		l := b.newLeader()
		for range 2 {
			report, yielded := b.passOf(l)
			require.True(t, report.backlog())
			require.True(t, yielded)
		}
	})
}

func TestYieldSleepIsBounded(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.others = func(time.Time) bool { return true }
		b.addPartitions(b.queue(fakeQueue{all: time.Hour}), 2, 1, 2*time.Hour)
		b.db.cost["RetentionStep"] = 900 * time.Millisecond
		b.once()
		steps := b.db.named("RetentionStep")
		require.Equal(t, YieldMax, steps[1].at.Sub(steps[0].at)-900*time.Millisecond)
	})
}

func TestPhaseContinuesIfActivityCheckFails(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.fail(errBroken, "OthersAtWork")
		require.Equal(t, int(PhaseTime/(10*time.Millisecond)), b.work(t, fakeQueue{all: time.Hour}, "RetentionStep", PhaseRetention))
	})
}
