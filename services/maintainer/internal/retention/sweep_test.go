package retention

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

func TestStepsGoOnUntilThePartitionIsDone(t *testing.T) {
	bubble(t, Config{BatchSize: 10}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{all: time.Hour})
		partitions := b.addPartitions(q, 3, 25, 2*time.Hour)
		partitions[1].txns = ago(15, time.Hour)
		report := b.once()
		require.Zero(t, q.left())
		require.Empty(t, partitions[1].txns)
		var order []uuid.UUID
		for _, c := range b.db.named("RetentionStep") {
			order = append(order, c.partition)
		}
		require.Equal(t, []uuid.UUID{
			partitions[0].id, partitions[0].id, partitions[0].id, partitions[1].id, partitions[1].id, partitions[1].id, partitions[2].id, partitions[2].id, partitions[2].id,
		}, order, "ascending, each until it is done")
		require.EqualValues(t, 75, report.Phase(PhaseRetention).Segments)
		require.False(t, report.Phase(PhaseRetention).Unfinished)
	})
}

func TestPhasesStopAtTheirLimitAndResume(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{all: time.Hour})
		partitions := b.addPartitions(q, 100, 1, 2*time.Hour)
		for _, l := range partitions {
			l.txns = ago(1, time.Hour)
		}
		b.db.cost["RetentionStep"], b.db.cost["TxnsStep"] = 100*time.Millisecond, 100*time.Millisecond
		report := b.once()
		for _, name := range []string{PhaseRetention, PhaseTxns} {
			p := report.Phase(name)
			require.True(t, p.Unfinished, name)
			require.EqualValues(t, 20, p.Partitions, name)
			require.Equal(t, PhaseTime, p.Elapsed, name)
		}
		b.run(18 * time.Second) // four more passes, back to back
		require.Zero(t, q.left())
		require.Equal(t, []time.Duration{4 * time.Second, 8 * time.Second, 12 * time.Second, 16 * time.Second, 21 * time.Second},
			since(b.began, b.db.named("Plan"))[1:])
	})
}

func TestSlowPhaseStillMakesProgress(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.cost["RetentionPage"], b.db.cost["RetentionStep"] = 3*time.Second, 3*time.Second
		q := b.queue(fakeQueue{all: time.Hour})
		b.addPartitions(q, 5, 1, 2*time.Hour)
		b.run(time.Minute)
		require.Zero(t, q.left())
	})
}

func TestBacklogOfOneQueueDoesNotHoldUpTheOthers(t *testing.T) {
	bubble(t, Config{BatchSize: 10}, func(t *testing.T, b *fixture) {
		b.db.cost["RetentionStep"] = 20 * time.Millisecond
		big := b.queue(fakeQueue{name: "big", all: time.Hour})
		b.addPartitions(big, 10, 4000, 2*time.Hour)
		var small []*fakeQueue
		for range 4 {
			q := b.queue(fakeQueue{name: "small", all: time.Hour})
			b.addPartitions(q, 3, 5, 2*time.Hour)
			small = append(small, q)
		}
		b.once()
		for _, q := range small {
			require.Zero(t, q.left())
		}
		require.NotZero(t, big.left())
		b.run(3 * time.Minute)
		require.Zero(t, big.left())
	})
}

func TestNextPassStartsAfterTheInterruptedQueue(t *testing.T) {
	bubble(t, Config{BatchSize: 10}, func(t *testing.T, b *fixture) {
		b.db.cost["RetentionStep"] = time.Second // longer than QueueSlice
		for range 6 {
			b.addPartitions(b.queue(fakeQueue{all: time.Hour}), 1, 1000, 2*time.Hour)
		}
		b.run(7 * time.Second)
		served := map[uuid.UUID]int{}
		for _, c := range b.db.named("RetentionStep") {
			served[c.partition]++
		}
		require.Len(t, served, 6, "%v", served)
	})
}

func TestLockedPartitionIsCountedAndLeftToTheNextPass(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{all: time.Hour})
		partitions := b.addPartitions(q, 3, 5, 2*time.Hour)
		partitions[0].locked = true
		report := b.once()
		require.EqualValues(t, 1, report.Phase(PhaseRetention).TimedOut)
		require.Equal(t, 5, q.left())
		require.Len(t, b.db.named("RetentionStep"), 3, "not tried twice in one cycle")
		partitions[0].locked = false
		b.once()
		require.Zero(t, q.left())
	})
}

func TestLockedPartitionsDoNotUseUpTheTimeOfTheOthers(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{all: time.Hour})
		partitions := b.addPartitions(q, 20, 5, 2*time.Hour)
		for _, l := range partitions[:4] { // each costs a second
			l.locked = true
		}
		b.run(14 * time.Second) // three passes
		require.Equal(t, 4*5, q.left())
	})
}

func TestUnconsumedPartitionThatWasLockedIsTriedAgain(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour})
		l := b.addPartitions(q, 1, 5, 2*time.Hour)[0]
		b.after(20*time.Minute, func() { l.consumed, l.locked = 5, true }) // by then it is checked every ten minutes
		b.after(30*time.Minute, func() { l.locked = false })
		b.run(30*time.Minute + RecheckMax + b.cfg.Interval)
		require.Zero(t, q.left())
	})
}

func TestBrokenPartitionDoesNotHoldUpTheOthers(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{all: time.Hour, maxWait: 3 * time.Hour})
		partitions := b.addPartitions(q, 5, 5, 4*time.Hour)
		partitions[0].broken = errBroken
		report, err := b.Once(t.Context())
		require.ErrorIs(t, err, errBroken)
		require.ErrorContains(t, err, "partition "+partitions[0].id.String()+` of queue "q"`)
		require.Equal(t, 5, q.left())
		require.EqualValues(t, 1, report.Phase(PhaseRetention).Failed)
		require.EqualValues(t, 1, report.Phase(PhaseEviction).Failed)
		require.NotEmpty(t, b.db.named("PurgeMetrics"), "the later phases run")
	})
}

// errFull is an error that may affect every partition.
var errFull = &pgconn.PgError{Code: "53100", Message: "disk full"}

func TestRepeatedDatabaseWideErrorsAbortThePhase(t *testing.T) {
	t.Parallel()
	for partitions, gone := range map[int]bool{partitionErrors - 1: true, partitionErrors: false} {
		bubbleCase(t, "", Config{}, func(t *testing.T, b *fixture) {
			q := b.queue(fakeQueue{all: time.Hour})
			for _, l := range b.addPartitions(q, partitions, 5, 4*time.Hour) {
				l.broken = errFull
			}
			b.addPartitions(q, 1, 5, 4*time.Hour)
			b.db.metrics = 1
			report, err := b.Once(t.Context())
			require.ErrorIs(t, err, errFull)
			require.Equal(t, gone, q.left() == 5*partitions)
			require.EqualValues(t, partitions, report.Phase(PhaseRetention).Failed)
			require.Zero(t, b.db.metrics, "the other phases run")
		})
	}
}

func TestErrorsThatAreNotInARowDoNotEndAPhase(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{all: time.Hour})
		for i, l := range b.addPartitions(q, 4*partitionErrors, 5, 4*time.Hour) {
			if i%2 == 0 {
				l.broken = errFull
			}
		}
		_, err := b.Once(t.Context())
		require.ErrorIs(t, err, errFull)
		require.Equal(t, 2*partitionErrors*5, q.left())
	})
}

func TestManyBrokenPartitionsDoNotBlockOthers(t *testing.T) {
	bubble(t, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{all: time.Hour})
		for _, l := range b.addPartitions(q, pagePartitions+100, 1, 4*time.Hour) {
			l.broken = errBroken
		}
		free := b.addPartitions(q, 1, 5, 2*time.Hour)[0] // sorts after all the broken ones
		next := b.queue(fakeQueue{all: time.Hour})
		b.addPartitions(next, 1, 5, 2*time.Hour)
		b.db.dead, b.db.metrics = 3, 3
		report, err := b.Once(t.Context())
		require.ErrorIs(t, err, errBroken)
		require.Empty(t, free.segments)
		require.Zero(t, next.left())
		require.Zero(t, b.db.dead+b.db.metrics)
		require.EqualValues(t, pagePartitions+100, report.Phase(PhaseRetention).Failed)
	})
}

func TestManyLockedPartitionsDoNotStarveTheOneBehind(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{all: time.Hour})
		locked := b.addPartitions(q, pagePartitions+100, 1, 4*time.Hour)
		for _, l := range locked {
			l.locked = true
		}
		free := b.addPartitions(q, 1, 5, 2*time.Hour)[0]
		b.run(5 * time.Minute)
		require.Empty(t, free.segments)
		for _, l := range locked {
			l.locked = false
		}
		b.run(time.Second)
		require.Zero(t, q.left())
	})
}

func TestRunOnceGetsPastAQueueOfLockedPartitions(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		for _, l := range b.addPartitions(b.queue(fakeQueue{all: time.Hour}), 20, 1, 2*time.Hour) {
			l.locked = true
		}
		b.addPartitions(b.queue(fakeQueue{maxWait: time.Hour}), 1, 1, 2*time.Hour) // a due eviction must not stop the phase
		next := b.queue(fakeQueue{all: time.Hour})
		b.addPartitions(next, 3, 5, 2*time.Hour)
		b.once()
		require.Zero(t, next.left())
	})
}

func TestLockTimeoutShortensLaterLockWaits(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{all: time.Hour})
		for _, l := range b.addPartitions(q, 3, 1, 2*time.Hour) {
			l.locked, l.txns = true, l.segments
		}
		report := b.once()
		for _, name := range []string{PhaseRetention, PhaseTxns} {
			require.Equal(t, StepLockWait+2*ShortLockWait, report.Phase(name).Elapsed, name)
		}
		require.Len(t, b.db.named("SetLockWait"), 4, "each phase waits for its first one again")
	})
}

func TestRetryListIsBounded(t *testing.T) {
	t.Parallel()
	a, now := newRetryList(RecheckMin, RecheckMax), time.Now()
	for i := range RetryListMax {
		a.put(numbered(i%3), numbered(i), now)
	}
	require.Equal(t, RetryListMax, a.n)
	a.put(numbered(0), numbered(RetryListMax), now)
	require.False(t, a.has(numbered(0), numbered(RetryListMax)), "no room")
	a.put(numbered(0), numbered(0), now)
	require.Empty(t, a.due(numbered(0), now.Add(RecheckMin-1)))
	require.Len(t, a.due(numbered(0), now.Add(RecheckMin)), RetryListMax/3, "but the one that failed twice")
	require.Equal(t, numbered(0), a.due(numbered(0), now.Add(2*RecheckMin))[RetryListMax/3], "the longest overdue first")
	a.drop(numbered(0), numbered(0))
	a.drop(numbered(0), numbered(0))
	require.Equal(t, RetryListMax-1, a.n)
	a.put(numbered(0), numbered(RetryListMax), now)
	require.True(t, a.has(numbered(0), numbered(RetryListMax)))
	a.keep(func(queue uuid.UUID) bool { return queue == numbered(1) })
	require.Len(t, a.queues[numbered(1)], a.n)
	require.Len(t, a.queues, 1)
}

func TestRetryListDropsQueuesWithNothingDue(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{all: time.Hour})
		b.addPartitions(q, 1, 5, 2*time.Hour)[0].broken = errBroken
		l := b.newLeader()
		_, err := l.pass(t.Context())
		require.Error(t, err)
		require.Equal(t, 1, l.retention.retryList.n)
		q.all = 0
		b.must(l.pass(t.Context()))
		require.Zero(t, l.retention.retryList.n)
	})
}

func TestSlowStepsBecomeSmaller(t *testing.T) {
	t.Parallel()
	p := newStepSize(1000)
	p.took(StepTime)
	require.Equal(t, 1000, p.rows)
	p.took(StepTime + 1)
	require.Equal(t, 500, p.rows)
	p.timedOut()
	require.Equal(t, 62, p.rows)
	p.took(StepTime / 4)
	require.Equal(t, 62, p.rows)
	p.took(StepTime/4 - 1)
	require.Equal(t, 124, p.rows)
	for range 10 {
		p.took(0)
	}
	require.Equal(t, 1000, p.rows, "never above the batch size")
	for range 20 {
		p.timedOut()
	}
	require.Equal(t, 1, p.rows, "always at least one")
}

func TestSlowPageLeavesItsQueueToTheNextPass(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		slow := b.queue(fakeQueue{all: time.Hour})
		b.addPartitions(slow, 1, 1, 2*time.Hour)
		b.db.fail(errSlow, "RetentionPage")
		report := b.once()
		require.EqualValues(t, 1, report.Phase(PhaseRetention).TimedOut)
	})
}
