package retention

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
)

func TestShallowPartitionsShareSteps(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.shallow = 50
		retained, evicted := b.queue(fakeQueue{all: time.Hour}), b.queue(fakeQueue{maxWait: time.Hour})
		for _, l := range b.addPartitions(retained, 250, 2, 2*time.Hour) {
			l.txns = ago(1, time.Hour)
		}
		b.addPartitions(evicted, sharedPartitions+1, 1, 2*time.Hour)
		report := b.once()
		require.Zero(t, retained.left()+evicted.left())
		require.Equal(t, []int{100, 100, 50, 100, 100, 50, 100}, b.db.offered)
		require.Len(t, b.db.named("RetentionStep", "TxnsStep", "EvictStep"), 1, "a single partition needs no shared step")
		require.Equal(t, Phase{Name: PhaseRetention, Queues: 1, Partitions: 250, Segments: 500, Messages: 5000, Bytes: 50_000}, report.Phase(PhaseRetention))
		require.Equal(t, Phase{Name: PhaseTxns, Queues: 1, Partitions: 250, Rows: 250}, report.Phase(PhaseTxns))
		require.Equal(t, []Queue{
			{ID: retained.id, Name: "q", Segments: 500, Messages: 5000, Bytes: 50_000, SidecarRows: 250},
			{ID: evicted.id, Name: "q", Evicted: 1010},
		}, report.Queues)
	})
}

func TestDeepAndLockedPartitionsGetTheirOwnSteps(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.shallow = 50
		q := b.queue(fakeQueue{all: time.Hour})
		locked := b.addPartitions(q, 5, 1, 2*time.Hour)[2]
		locked.locked = true
		deep := b.addPartitions(q, 1, 1500, 2*time.Hour)[0]
		report := b.once()
		var alone []uuid.UUID
		for _, c := range b.db.named("RetentionStep") {
			alone = append(alone, c.partition)
		}
		require.Equal(t, []uuid.UUID{locked.id, deep.id, deep.id}, alone)
		require.Equal(t, 1, q.left())
		require.EqualValues(t, 6, report.Phase(PhaseRetention).Partitions)
		require.EqualValues(t, 1, report.Phase(PhaseRetention).TimedOut)
	})
}

func TestSharedStepsAreOfferedWhatFits(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.shallow = 50
		q := b.queue(fakeQueue{all: time.Hour})
		b.addPartitions(q, 200, 40, 2*time.Hour)
		b.addPartitions(q, 800, 1, 2*time.Hour)
		report := b.once()
		require.Zero(t, q.left())
		require.EqualValues(t, 1000, report.Phase(PhaseRetention).Partitions)
		require.Equal(t, []int{100, 25, 29, 25}, b.db.offered[:4])
		require.Equal(t, sharedPartitions, slices.Max(b.db.offered[4:]), "it grows again")
	})
}

func TestSlowSharedStepsLockFewerPartitions(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.shallow, b.db.cost["SharedRetentionStep"] = 50, StepTime+1
		b.addPartitions(b.queue(fakeQueue{all: time.Hour}), 300, 1, 2*time.Hour)
		b.once()
		require.Equal(t, []int{100, 50, 25, 12, 6, 3}, b.db.offered[:6])
	})
}

func TestASharedStepLocksNoMorePartitionsThanItMayDeleteRows(t *testing.T) {
	t.Parallel()
	for batch, want := range map[int]int{1: 1, 99: 99, 100: 100, 101: 100, 10_000: 100} {
		size := newStepSize(batch)
		require.Equal(t, want, size.partitions(), batch)
	}
}

func TestPartitionsThatASharedStepKeepsAreUnconsumed(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.shallow = 50
		partitions := b.addPartitions(b.queue(fakeQueue{completed: time.Hour}), 5, 1, 2*time.Hour)
		for _, l := range partitions {
			l.consumed, l.half = 0, true
		}
		partitions[0].consumed = 1
		report := b.once()
		require.EqualValues(t, 4, report.Phase(PhaseRetention).Unconsumed)
		require.Empty(t, b.db.named("RetentionStep"))
	})
}

// sharedStepFailures has the errors of one partition and of a whole step, and what they leave.
var sharedStepFailures = map[string]struct {
	partition, step  error
	left             int
	failed, timedOut int64
}{
	"a partition is broken": {partition: errBroken, left: 1, failed: 1},
	"the step is broken":    {step: errBroken, failed: 1},
	"the step times out":    {step: errSlow, timedOut: 1},
}

func TestFailedSharedStepFallsBackToSingleSteps(t *testing.T) {
	t.Parallel()
	for name, c := range sharedStepFailures {
		bubbleCase(t, name, Config{}, func(t *testing.T, b *fixture) {
			b.db.shallow = 50
			q := b.queue(fakeQueue{all: time.Hour})
			b.addPartitions(q, 5, 1, 2*time.Hour)[2].broken = c.partition
			b.db.fail(c.step, "SharedRetentionStep")
			report, err := b.Once(t.Context())
			require.Equal(t, c.failed > 0, err != nil, "%v", err)
			require.Equal(t, c.left, q.left())
			require.Equal(t, c.failed, report.Phase(PhaseRetention).Failed)
			require.Equal(t, c.timedOut, report.Phase(PhaseRetention).TimedOut)
		})
	}
}
