package retention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// quietQueues adds n queues with one partition each, whose sidecar rows have waited long enough.
func (b *fixture) quietQueues(n, rows int, window time.Duration) (out []*fakePartition) {
	b.db.shallow = 350
	for range n {
		p := b.addPartitions(b.queue(fakeQueue{txns: window}), 1, 0, 0)[0]
		p.txns = ago(rows, 2*window)
		out = append(out, p)
	}
	return out
}

func sidecarRows(partitions []*fakePartition) (n int) {
	for _, p := range partitions {
		n += len(p.txns)
	}
	return n
}

func TestQueuesWithTheSameWindowShareSidecarSteps(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		var short, long []*fakePartition
		for range 125 {
			short = append(short, b.quietQueues(2, 1, time.Hour)...)
			long = append(long, b.quietQueues(1, 1, 24*time.Hour)...)
		}
		long[0].txns = append(long[0].txns, ago(1, 2*time.Hour)...)
		report := b.must(b.Passes(t)())
		require.Equal(t, []int{100, 100, 100, 50, 25}, b.db.offered)
		require.Empty(t, b.db.named("TxnsStep"))
		require.Len(t, b.db.named("TxnsPage"), 375)
		require.Equal(t, Phase{Name: PhaseTxns, Queues: 375, Partitions: 375, Rows: 375}, report.Phase(PhaseTxns))
		require.Zero(t, sidecarRows(short))
		require.Equal(t, 1, sidecarRows(long))
	})
}

func TestQuietQueuesThatDoNotFitGoToTheNextSharedStep(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		quiet := b.quietQueues(60, 225, 15*time.Minute)
		b.must(b.Passes(t)())
		require.Zero(t, sidecarRows(quiet))
		require.Len(t, b.db.named("SharedTxnsStep", "TxnsStep"), 15, "four fit into a step")
	})
}

func TestAQueueThatFillsASharedStepIsNotQuiet(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		partitions int
		offered    []int
	}{"below": {sharedPartitions - 1, []int{100}}, "at the limit": {sharedPartitions, []int{1, 100}}} {
		bubbleCase(t, name, Config{}, func(t *testing.T, b *fixture) {
			for _, p := range b.addPartitions(b.queue(fakeQueue{txns: time.Hour}), c.partitions, 0, 0) {
				p.txns = ago(1, 2*time.Hour)
			}
			b.quietQueues(1, 1, time.Hour)
			b.must(b.Passes(t)())
			require.Equal(t, c.offered, b.db.offered)
		})
	}
}

func TestASinglePassReportsTheSidecarRowsOfEachQueue(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.quietQueues(2, 3, time.Hour)
		report := b.once()
		require.Equal(t, []Queue{{ID: numbered(1), Name: "q", SidecarRows: 3}, {ID: numbered(3), Name: "q", SidecarRows: 3}}, report.Queues)
	})
}

func TestALockedPartitionDelaysNoQuietQueueAndIsRetried(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		quiet := b.quietQueues(5, 1, time.Hour)
		quiet[0].locked = true
		pass := b.Passes(t)
		report := b.must(pass())
		require.Equal(t, []time.Duration{0}, since(b.began, b.db.named("SharedTxnsStep")))
		require.Equal(t, 1, sidecarRows(quiet))
		require.EqualValues(t, 1, report.Phase(PhaseTxns).TimedOut)

		quiet[0].locked = false
		quiet = append(quiet, b.quietQueues(2, 1, time.Hour)...)
		b.must(pass())
		require.Equal(t, 1, sidecarRows(quiet), "it waits on the retry list")

		time.Sleep(RecheckMin)
		quiet = append(quiet, b.quietQueues(2, 1, time.Hour)...)
		b.must(pass())
		require.Zero(t, sidecarRows(quiet))
	})
}

func TestDeepPartitionsStarveNeitherQuietQueuesNorEachOther(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		rows := 10 * b.cfg.BatchSize
		b.db.cost["TxnsStep"] = QueueSlice
		deep, quiet := b.quietQueues(20, rows, time.Hour), b.quietQueues(300, 1, time.Hour)
		pass := b.Passes(t)
		for range 3 { // each has time for eight turns
			b.must(pass())
		}
		require.Zero(t, sidecarRows(quiet))
		for _, p := range deep {
			require.Less(t, len(p.txns), rows)
		}
	})
}

func TestQuietQueuesContinueInTheNextPass(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.cost["SharedTxnsStep"] = PhaseTime / 10
		quiet := b.quietQueues(60, 225, time.Hour)
		pass := b.Passes(t)
		report := b.must(pass())
		require.Equal(t, PhaseTime, report.Phase(PhaseTxns).Elapsed)
		require.True(t, report.backlog())
		b.must(pass())
		require.Zero(t, sidecarRows(quiet))
	})
}

func TestQuietQueuesGetTheirOwnStepsAfterAFailure(t *testing.T) {
	t.Parallel()
	for name, c := range sharedStepFailures {
		bubbleCase(t, name, Config{}, func(t *testing.T, b *fixture) {
			quiet := b.quietQueues(5, 1, time.Hour)
			quiet[2].broken = c.partition
			b.db.fail(c.step, "SharedTxnsStep")
			report, err := b.Passes(t)()
			require.Equal(t, c.failed > 0, err != nil, "%v", err)
			require.Equal(t, c.left, sidecarRows(quiet))
			require.Equal(t, c.failed, report.Phase(PhaseTxns).Failed)
			require.Equal(t, c.timedOut, report.Phase(PhaseTxns).TimedOut)
		})
	}
}
