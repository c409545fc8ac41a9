package retention

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/logtest"
)

// busy gives every phase something to do.
func (b *fixture) busy() (*fakeQueue, []*fakePartition) {
	q := b.queue(fakeQueue{completed: time.Hour, maxWait: 6 * time.Hour})
	partitions := b.addPartitions(q, 3, 5, 2*time.Hour)
	partitions[0].consumed = 4
	partitions[1].segments[0] = time.Now().Add(-7 * time.Hour)
	partitions[2].txns = slices.Clone(partitions[2].segments)
	b.db.dead, b.db.wrong, b.db.metrics = 7, 3, 11
	return q, partitions
}

func TestPhasesRunInTheirOrderUnderTheLock(t *testing.T) {
	bubble(t, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
		b.busy()
		report := b.once()
		var names []string
		for _, c := range b.db.named() {
			names = append(names, c.name)
			require.Same(t, b.db.calls[0].session, c.session, "all on the connection that holds the lock")
		}
		require.Equal(t, []string{
			"TryLock", "Plan", "NextEviction",
			"RetentionPage", "RetentionStep",
			"TxnsPage", "TxnsStep",
			"EvictPage", "EvictStep", "NextEviction",
			"ClockDue", "CleanupStep",
			"PurgeMetrics",
			"ClockDue", "Position", "WalkStep deep", "SetPosition", "Position", "WalkStep", "WalkStep", "SetPosition",
			"Unlock",
		}, names)
		require.Equal(t, Phase{Name: PhaseRetention, Queues: 1, Partitions: 1, Segments: 4, Messages: 40, Bytes: 400, Unconsumed: 2}, report.Phase(PhaseRetention))
		require.Equal(t, Phase{Name: PhaseTxns, Queues: 1, Partitions: 1, Rows: 5}, report.Phase(PhaseTxns))
		require.Equal(t, Phase{Name: PhaseEviction, Queues: 1, Partitions: 1, Segments: 1, Messages: 10, Bytes: 100}, report.Phase(PhaseEviction))
		require.EqualValues(t, 7, report.Phase(PhaseCleanup).Rows)
		require.EqualValues(t, 11, report.Phase(PhaseMetrics).Rows)
		require.EqualValues(t, 3, report.Phase(PhaseRescan).Rows)
		require.Equal(t, []Queue{{ID: numbered(1), Name: "q", Segments: 4, Messages: 40, Bytes: 400, Evicted: 10, SidecarRows: 5, Unconsumed: 2}}, report.Queues)
		require.True(t, report.Deleted())
	})
}

func TestIdlePassReadsNoPartition(t *testing.T) {
	bubble(t, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
		b.addPartitions(b.queue(fakeQueue{}), 10, 10, 30*24*time.Hour) // no policy
		b.run(90 * time.Second)
		require.Empty(t, b.db.named("RetentionPage", "RetentionStep", "TxnsPage", "TxnsStep", "EvictPage", "EvictStep"))
	})
}

func TestCadenceIsFromStartToStart(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		takes time.Duration
		want  []time.Duration
	}{
		"idle":             {0, []time.Duration{0, 5 * time.Second, 10 * time.Second}},
		"takes a while":    {1500 * time.Millisecond, []time.Duration{0, 5 * time.Second, 10 * time.Second}},
		"takes all of it":  {5 * time.Second, []time.Duration{0, 5 * time.Second, 10 * time.Second}},
		"overruns its end": {7 * time.Second, []time.Duration{0, 7 * time.Second}},
	} {
		bubbleCase(t, name, Config{}, func(t *testing.T, b *fixture) {
			b.db.cost["TryLock"] = tc.takes
			b.run(13 * time.Second)
			require.Equal(t, tc.want, since(b.began, b.db.named("TryLock"))[:len(tc.want)])
		})
	}
}

func TestAnOverrunDoesNotAddUp(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.hook = func(call string) error {
			if call == "Plan" && time.Since(b.began) < time.Second {
				time.Sleep(12 * time.Second) // the first pass only
			}
			return nil
		}
		b.run(28 * time.Second)
		require.Equal(t, []time.Duration{0, 12 * time.Second, 17 * time.Second, 22 * time.Second, 27 * time.Second}, since(b.began, b.db.named("TryLock")))
	})
}

func TestReplicaWithoutTheLockSkipsThePass(t *testing.T) {
	bubble(t, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
		b.busy()
		other := &fakeSession{db: b.db}
		b.db.holder = other
		_, err := b.Once(t.Context())
		require.ErrorIs(t, err, ErrNotLeader)
		ctx, cancel := context.WithTimeout(t.Context(), 28*time.Second)
		defer cancel()
		require.NoError(t, b.Run(ctx))
		require.Len(t, b.db.named(), 7)
		require.Len(t, b.db.named("TryLock"), 7)
		require.NotContains(t, b.lines.String(), "ERROR")
		require.Same(t, other, b.db.holder)
	})
}

func TestAnotherReplicaTakesOver(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		other := &fakeSession{db: b.db}
		b.db.holder = other
		time.AfterFunc(21*time.Second, func() { other.Close(t.Context()) }) // killed
		b.run(28 * time.Second)
		require.Equal(t, []time.Duration{25 * time.Second}, since(b.began, b.db.named("Plan")))
	})
}

// everyCall returns the distinct calls of a pass in which every phase has work.
func everyCall(t *testing.T) []string {
	t.Helper()
	var names []string
	synctest.Test(t, func(t *testing.T) {
		log, _ := logtest.NewRecorder()
		db := newDatabase()
		b := &fixture{Retention: newReplica(t, Config{Cleanup: true}, db, log), t: t, db: db}
		b.busy()
		b.once()
		for _, c := range db.named() {
			if !slices.Contains(names, c.name) {
				names = append(names, c.name)
			}
		}
	})
	return names
}

func TestLockIsReleasedAfterAnyError(t *testing.T) {
	t.Parallel()
	for _, name := range everyCall(t) {
		bubbleCase(t, name, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
			_, partitions := b.busy()
			b.db.hook = func(call string) error {
				if call == name && time.Since(b.began) < time.Second {
					return errLost
				}
				return nil
			}
			b.run(4 * time.Second)
			require.False(t, b.db.locked())
			calls := b.db.named()
			if name != "TryLock" {
				require.Equal(t, "Unlock", calls[len(calls)-1].name, "tried on every exit path")
			}
			log := b.lines.String()
			switch name {
			case "PurgeMetrics":
				require.Contains(t, log, "metrics were not purged")
				require.NotContains(t, log, "level=ERROR", "no failure of the cycle")
			case "Unlock":
				require.Contains(t, log, "level=WARN")
				require.Contains(t, log, "retention lock was not released")
				require.NotContains(t, log, "level=ERROR", "no failure of the cycle")
			default:
				require.Contains(t, log, "level=ERROR")
			}
			b.run(4 * time.Second) // the next pass succeeds
			require.Len(t, partitions[0].segments, 1)
			require.Len(t, partitions[1].segments, 4)
			require.Empty(t, partitions[2].txns)
		})
	}
}

func TestLeaderThatLosesItsSessionStopsAtOnce(t *testing.T) {
	t.Parallel()
	for _, name := range everyCall(t) {
		bubbleCase(t, name, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
			b.busy()
			b.db.hook = func(call string) error {
				if call == name && b.db.opened == 1 {
					b.db.mu.Lock()
					s := b.db.calls[0].session
					b.db.mu.Unlock()
					s.Close(t.Context()) // terminated by the server
					return errLost
				}
				return nil
			}
			b.run(4 * time.Second)
			calls := b.db.named()
			i := slices.IndexFunc(calls, func(c call) bool { return c.name == name })
			var after []string
			for _, c := range calls[i+1:] {
				if c.session == calls[i].session {
					after = append(after, c.name)
				}
			}
			switch name {
			case "TryLock", "Unlock":
				require.Empty(t, after)
			default:
				require.Equal(t, []string{"Unlock"}, after)
			}
			b.run(4 * time.Second)
			opened := b.db.named("TryLock")
			require.NotSame(t, calls[0].session, opened[len(opened)-1].session, "the next cycle has a connection of its own")
		})
	}
}

func TestShutdownAlwaysReleasesTheLock(t *testing.T) {
	t.Parallel()
	for _, name := range everyCall(t) {
		bubbleCase(t, name, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
			b.busy()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			b.db.hook = func(call string) error {
				if call == name {
					cancel()
				}
				return nil
			}
			require.NoError(t, b.Run(ctx))
			require.False(t, b.db.locked())
			require.Less(t, time.Since(b.began), time.Second)
			require.NotContains(t, b.lines.String(), "level=ERROR")
			require.NotContains(t, b.lines.String(), "level=WARN msg=\"retention lock")
		})
	}
}

func TestStopWhileWaitingEndsAtOnce(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.run(7 * time.Second)
		require.Equal(t, 7*time.Second, time.Since(b.began))
		for _, c := range b.db.calls {
			require.Equal(t, b.db.calls[0].session, c.session, "one connection serves many cycles")
		}
	})
}

func TestLostConnectionBetweenPassesSkipsNoPass(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		time.AfterFunc(7*time.Second, func() { b.db.named("Plan")[0].session.Close(t.Context()) })
		b.run(13 * time.Second)
		require.Equal(t, []time.Duration{0, 5 * time.Second, 10 * time.Second}, since(b.began, b.db.named("Plan")))
		require.Equal(t, 2, b.db.opened)
		require.NotContains(t, b.lines.String(), "level=ERROR")
	})
}

func TestDatabaseThatIsDownIsTriedAgain(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.down = errLost
		b.after(12*time.Second, func() { b.db.down = nil })
		b.run(18 * time.Second)
		require.Equal(t, []time.Duration{15 * time.Second}, since(b.began, b.db.named("Plan")))
	})
}

func TestCleanupAndRescanHaveTheirOwnSchedules(t *testing.T) {
	bubble(t, Config{Cleanup: true, BatchSize: 10}, func(t *testing.T, b *fixture) {
		b.db.width = 1 << 30
		b.db.cost["WalkStep deep"] = RescanTime
		b.run(3*time.Minute - time.Second)
		minutes := []time.Duration{0, time.Minute, 2 * time.Minute}
		require.Equal(t, minutes, since(b.began, b.db.named("CleanupStep")))
		require.Equal(t, minutes, since(b.began, b.db.named("WalkStep deep")))
		require.Equal(t, minutes, since(b.began.Add(RescanTime), b.db.named("WalkStep")), "one step, as nothing is wrong")
		require.Len(t, b.db.named("PurgeMetrics"), 36, "in every cycle")
		deep := b.db.named("WalkStep deep")
		require.Equal(t, []int{0, rescanPartitions, 2 * rescanPartitions}, []int{partitionNumber(deep[0].partition), partitionNumber(deep[1].partition), partitionNumber(deep[2].partition)})
	})
}

func TestReplicasShareTheCleanupSchedule(t *testing.T) {
	bubble(t, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
		for range 10 {
			b.once()
		}
		require.Len(t, b.db.named("CleanupStep"), 1)
		require.Len(t, b.db.named("WalkStep deep"), 1)
	})
}

func TestCleanupSwitchedOff(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.dead = 10
		b.run(3*time.Minute - time.Second)
		require.Empty(t, b.db.named("CleanupStep"))
		require.NotContains(t, b.db.clocks, cleanupClock)
	})
}

func TestCleanupAndRescanResumeInTheNextPass(t *testing.T) {
	bubble(t, Config{Cleanup: true, BatchSize: 10}, func(t *testing.T, b *fixture) {
		b.db.dead, b.db.wrong = 195, 9500
		b.db.cost["CleanupStep"], b.db.cost["WalkStep"] = 150*time.Millisecond, 300*time.Millisecond
		report := b.once()
		require.True(t, report.Phase(PhaseCleanup).Unfinished)
		require.True(t, report.Phase(PhaseRescan).Unfinished)
		require.LessOrEqual(t, report.Phase(PhaseCleanup).Elapsed, PhaseTime+150*time.Millisecond)
		require.LessOrEqual(t, report.Phase(PhaseRescan).Elapsed, PhaseTime+300*time.Millisecond)
		delete(b.db.clocks, cleanupClock)
		delete(b.db.clocks, rescanClock)
		b.run(30 * time.Second)
		require.Zero(t, b.db.dead)
		steps := b.db.named("CleanupStep")
		require.Equal(t, numbered(10), steps[1].partition, "each continues after the previous one")
		require.Zero(t, b.db.wrong)
		require.Len(t, b.db.named("WalkStep deep"), 2, "once a minute, however long the other goes on")
		require.Contains(t, b.lines.String(), "watermarks of partitions were wrong and have been repaired")
	})
}

func TestDeepRescanResumesEveryMinute(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.width = 100_000
		b.db.cost["WalkStep deep"] = 10 * time.Millisecond
		report := b.once()
		require.Equal(t, RescanTime, report.Phase(PhaseRescan).Elapsed)
		require.False(t, report.Phase(PhaseRescan).Unfinished, "it has all the time it needs")
		b.run(20 * time.Minute)
		steps := b.db.named("WalkStep deep")
		require.GreaterOrEqual(t, len(steps), 100, "five thousand partitions a minute")
		for i, c := range steps[:100] {
			require.Equal(t, i*rescanPartitions, partitionNumber(c.partition), "each continues after the previous one")
		}
	})
}

func TestDeepRescanStopsAtTheLastPartition(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.width = 2*rescanPartitions + 1
		b.once()
		require.Len(t, b.db.named("WalkStep deep"), 3)
		require.Equal(t, uuid.Nil, b.db.positions[deepPosition], "and begins anew")
	})
}

func TestFailedRescanRestartsFromTheBeginning(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Position", "WalkStep deep"} {
		bubbleCase(t, name, Config{}, func(t *testing.T, b *fixture) {
			b.db.width, b.db.wrong = 5*rescanPartitions, 2
			bad := numbered(3 * rescanPartitions)
			b.db.positions[deepPosition] = bad
			b.db.hook = func(call string) error {
				b.db.mu.Lock()
				defer b.db.mu.Unlock()
				if call == name && b.db.positions[deepPosition] == bad {
					return errBroken
				}
				return nil
			}
			report, err := b.Once(t.Context())
			require.ErrorIs(t, err, errBroken)
			require.ErrorContains(t, err, "walk: rescan from "+deepPosition)
			require.EqualValues(t, 1, report.Phase(PhaseRescan).Failed)
			require.Zero(t, b.db.wrong, "the shallow rescan still runs")
			clear(b.db.clocks)
			b.once()
			require.Equal(t, uuid.Nil, b.db.positions[deepPosition])
		})
	}
}

func TestPurgeContinuesUntilABatchIsNotFull(t *testing.T) {
	bubble(t, Config{BatchSize: 10}, func(t *testing.T, b *fixture) {
		b.db.metrics = 10 * 1000
		b.db.cost["PurgeMetrics"] = 10 * time.Millisecond
		report := b.once()
		p := report.Phase(PhaseMetrics)
		require.Equal(t, PhaseTime, p.Elapsed)
		require.EqualValues(t, 2000, p.Rows)
		require.True(t, p.Unfinished)
		b.run(12 * time.Second) // the passes run back to back
		require.Zero(t, b.db.metrics)
		b.db.metrics = 19
		before := len(b.db.named("PurgeMetrics"))
		report = b.once()
		require.Len(t, b.db.named("PurgeMetrics"), before+2)
		require.False(t, report.Phase(PhaseMetrics).Unfinished)
	})
}

func TestFailedPhaseDoesNotStopTheOthers(t *testing.T) {
	t.Parallel()
	for name, phase := range map[string]string{
		"RetentionPage": PhaseRetention, "TxnsStep": PhaseTxns, "EvictPage": PhaseEviction,
		"CleanupStep": PhaseCleanup, "WalkStep": PhaseRescan, "NextEviction": "read the next eviction time",
	} {
		bubbleCase(t, name, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
			b.busy()
			b.db.fail(errBroken, name)
			report, err := b.Once(t.Context())
			require.ErrorIs(t, err, errBroken)
			require.ErrorContains(t, err, phase)
			require.Len(t, report.Phases, len(phases))
			for _, p := range report.Phases {
				if p.Name == phase {
					require.EqualValues(t, 1, p.Failed, p.Name)
				} else if name != "NextEviction" && p.Name != PhaseDeletion && p.Name != PhaseTraces { // the fake has no rows for these
					require.NotZero(t, p.Segments+p.Rows, p.Name)
				}
			}
		})
	}
}

func TestReleaseErrorsAreLoggedOnceInThirtySeconds(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.fail(errBroken, "Unlock")
		b.run(58 * time.Second)
		lines := b.logged("level=WARN")
		require.Len(t, lines, 2)
		require.Contains(t, lines[0], "retention lock was not released: the statement failed")
		require.Contains(t, lines[1], "time=2000-01-01T00:00:30.000Z")
		require.Contains(t, lines[1], "not_logged=5")
	})
}

func TestReleaseErrorNamesALostConnection(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.hook = func(call string) error {
			if call == "NextEviction" {
				b.db.calls[0].session.Close(t.Context())
				return errLost
			}
			return nil
		}
		_, err := b.Once(t.Context())
		require.ErrorIs(t, err, errLost)
		require.Len(t, b.logged("retention lock was not released: its connection was lost in the cycle"), 1)
	})
}

func TestCleanupTimeoutShrinksTheStep(t *testing.T) {
	bubble(t, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
		b.db.fail(errSlow, "CleanupStep", "WalkStep deep", "WalkStep")
		l := b.newLeader()
		report := b.must(l.pass(t.Context()))
		require.EqualValues(t, 1, report.Phase(PhaseCleanup).TimedOut)
		require.EqualValues(t, 2, report.Phase(PhaseRescan).TimedOut)
		require.Equal(t, b.cfg.BatchSize/8, l.cleanup.rows)
	})
}

func TestIntervalFollowsTheOverheadOfPasses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		call           string
		cost, interval time.Duration
	}{
		"a quick plan":   {"Plan", 100 * time.Millisecond, 5 * time.Second},
		"a slow plan":    {"Plan", time.Second, 20 * time.Second},
		"a slow purge":   {"PurgeMetrics", time.Second, 20 * time.Second},
		"up to a minute": {"Plan", 4 * time.Second, time.Minute},
	} {
		bubbleCase(t, name, Config{Interval: 5 * time.Second}, func(t *testing.T, b *fixture) {
			b.db.cost[c.call] = c.cost
			b.run(2 * time.Minute)
			passes := b.db.named("TryLock")
			require.Equal(t, 5*time.Second, passes[1].at.Sub(passes[0].at), "one slow pass changes nothing")
			require.Equal(t, c.interval, passes[2].at.Sub(passes[1].at))
		})
	}
}
