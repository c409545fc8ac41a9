package retention

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/queenmq/queen/services/internal/testing/longtest"
)

func TestChecksOfAPartitionBackOff(t *testing.T) {
	t.Parallel()
	for name, arrange := range map[string]func(b *fixture){
		"unconsumed": func(b *fixture) {
			l := b.addPartitions(b.queue(fakeQueue{completed: time.Hour}), 1, 5, 2*time.Hour)[0]
			l.consumed, l.half = 0, true // each check runs a step that deletes nothing
		},
		"failing": func(b *fixture) {
			b.addPartitions(b.queue(fakeQueue{all: time.Hour}), 1, 5, 2*time.Hour)[0].broken = errBroken
		},
	} {
		bubbleCase(t, name, Config{}, func(t *testing.T, b *fixture) {
			arrange(b)
			b.run(40 * time.Minute)
			require.Equal(t, []time.Duration{
				5 * time.Second, 10 * time.Second, 20 * time.Second, 40 * time.Second, 80 * time.Second, 160 * time.Second,
				320 * time.Second, 10 * time.Minute, 10 * time.Minute,
			}, b.waits("RetentionStep"))
		})
	}
}

func TestUnreadPartitionIsUnconsumedWithoutAStep(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour})
		b.addPartitions(q, 1500, 1, 2*time.Hour)
		b.run(time.Minute)
		require.Empty(t, b.db.named("RetentionStep"))
		require.Equal(t, 1500, q.left())
		require.Contains(t, b.logged("msg=swept")[0], "backed_off=1500")
	})
}

func TestDeletionResetsRangeDelay(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour})
		partitions := b.addPartitions(q, 2, 5, 2*time.Hour)
		for _, l := range partitions {
			l.consumed, l.half = 0, true
		}
		b.after(11*time.Minute, func() { partitions[0].consumed = 2 }) // between the checks at 635 s and 1235 s
		b.run(21 * time.Minute)
		checks := map[uuid.UUID][]time.Duration{}
		for _, c := range b.db.named("RetentionStep") {
			if at := c.at.Sub(b.began); at > 1200*time.Second {
				checks[c.partition] = append(checks[c.partition], at)
			}
		}
		require.Equal(t, []time.Duration{1235 * time.Second, 1240 * time.Second, 1250 * time.Second}, checks[partitions[1].id], "its neighbour")
		require.Equal(t, []time.Duration{1235 * time.Second, 1240 * time.Second, 1245 * time.Second, 1250 * time.Second}, checks[partitions[0].id], "fresh at 1240, one range with its neighbour from 1245 on")
		require.Len(t, partitions[0].segments, 3)
	})
}

func TestFreshPartitionsDoNotWaitForUnconsumedOnes(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour})
		b.addPartitions(q, 2500, 1, 2*time.Hour) // unconsumed
		b.db.cost["RetentionPage"] = 100 * time.Millisecond
		go func() {
			time.Sleep(20 * time.Minute)
			fresh := b.addPartitions(q, 1, 3, time.Hour-2*time.Second)[0] // due in two seconds
			b.db.mu.Lock()
			fresh.consumed = 3
			b.db.mu.Unlock()
		}()
		b.run(20*time.Minute + 6*time.Second)
		require.Equal(t, 2500, q.left())
		require.Less(t, len(b.db.named("RetentionPage")), 250+3*8+10, "one a cycle for the fresh ones, and eight checks of each range")
	})
}

func TestAgeRuleDoesNotWaitForUnconsumedRanges(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour, all: 3 * time.Hour})
		b.addPartitions(q, 1, 1, 2*time.Hour) // unconsumed for another hour
		gone := time.Duration(0)
		go func() {
			for gone == 0 {
				time.Sleep(time.Second)
				b.db.mu.Lock()
				if q.left() == 0 {
					gone = time.Since(b.began)
				}
				b.db.mu.Unlock()
			}
		}()
		b.run(time.Hour + 10*time.Second)
		synctest.Wait()
		require.InDelta(t, time.Hour, gone, float64(b.cfg.Interval+2*time.Second))
	})
}

func TestReleasedPartitionsAreFoundWithinTenMinutes(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour})
		partitions := b.addPartitions(q, 2200, 2, 2*time.Hour)
		b.after(33*time.Minute, func() { // the abandoned group is deleted
			for _, l := range partitions {
				l.consumed = 2
			}
		})
		b.run(33*time.Minute + RecheckMax + b.cfg.Interval)
		require.Zero(t, q.left())
	})
}

func TestScanStopsAtItsLimitAndResumes(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour})
		b.addPartitions(q, 9000, 1, 2*time.Hour)
		b.db.cost["RetentionPage"] = 100 * time.Millisecond
		l := b.newLeader()
		report := b.must(l.pass(t.Context()))
		p := report.Phase(PhaseRetention)
		require.True(t, p.Unfinished)
		require.Equal(t, ScanTime, p.Elapsed)
		require.EqualValues(t, 5000, p.Unconsumed)
		time.Sleep(time.Second)
		report = b.must(l.pass(t.Context()))
		require.EqualValues(t, 9000, report.Phase(PhaseRetention).Unconsumed)
		b.run(9 * time.Second)
		require.Equal(t, []time.Duration{0, 5 * time.Second}, since(b.began.Add(2*time.Second), b.db.named("Plan"))[2:], "no hurry when nothing is deleted")
	})
}

func TestRangesOfQueuesWithNothingDueAreForgotten(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour})
		b.addPartitions(q, 10, 1, 2*time.Hour)
		l := b.newLeader()
		b.must(l.pass(t.Context()))
		require.Len(t, l.unconsumed, 1)
		q.completed, q.all = 0, time.Hour
		b.must(l.pass(t.Context()))
		require.Zero(t, q.left())
		require.Zero(t, l.unconsumedPartitions())
		b.must(l.pass(t.Context()))
		require.Empty(t, l.unconsumed)
	})
}

func TestConsumedRuleLongerThanAgeRuleHoldsNothing(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: 3 * time.Hour, all: time.Hour})
		b.addPartitions(q, 10, 1, 2*time.Hour)
		l := b.newLeader()
		b.must(l.pass(t.Context()))
		require.Zero(t, q.left())
		require.Len(t, b.db.named("RetentionPage"), 1)
	})
}

// key returns the page key for n seconds after the epoch.
func key(n int) PartitionKey {
	return PartitionKey{At: time.Unix(int64(n), 0), ID: numbered(n)}
}

// Partitions appear and disappear at random. No due partition may go unchecked for much longer than
// RecheckMax.
func TestEveryDuePartitionIsCheckedInTime(t *testing.T) {
	t.Parallel()
	for range longtest.Pick(7, 1) { // TestMain lowers the number of checks for the tests that need a database
		rapid.Check(t, func(rt *rapid.T) {
			// A rapid test cannot fail from inside a synctest bubble, so the problem is returned.
			var problem string
			passes := drawPasses(rt)
			synctest.Test(t, func(*testing.T) { problem = simulateUnconsumed(passes) })
			if problem != "" {
				rt.Fatal(problem)
			}
		})
	}
}

// unconsumedPass describes one simulated pass: how far the cutoff advances, which partition appears or
// disappears, and how much time passes.
type unconsumedPass struct {
	more, partition int
	arrives         bool
	pause           time.Duration
}

func drawPasses(t *rapid.T) []unconsumedPass {
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) unconsumedPass {
		return unconsumedPass{
			more:      rapid.IntRange(0, 300).Draw(t, "more"),
			partition: rapid.IntRange(0, 1<<20).Draw(t, "partition"),
			arrives:   rapid.IntRange(0, 3).Draw(t, "arrives") > 0,
			pause:     time.Duration(rapid.IntRange(1, 60).Draw(t, "seconds")) * time.Second,
		}
	}), 1, 200).Draw(t, "cycles")
}

func simulateUnconsumed(passes []unconsumedPass) (problem string) {
	unconsumed := &unconsumedPartitions{}
	seen := map[int]time.Time{} // last check of each due partition
	cutoff := 1
	for _, c := range passes {
		cutoff += c.more
		// Use any position, because a repaired watermark can have any age.
		if partition := c.partition % cutoff; !c.arrives {
			delete(seen, partition)
		} else if _, ok := seen[partition]; !ok {
			seen[partition] = time.Now()
		}
		checkUnconsumed(unconsumed, seen, cutoff)
		for partition, at := range seen {
			if time.Since(at) > RecheckMax+time.Minute {
				return fmt.Sprintf("partition %d was not checked for %s", partition, time.Since(at))
			}
		}
		for i := range unconsumed.ranges {
			if !before(unconsumed.from(i), unconsumed.ranges[i].to) {
				return fmt.Sprintf("range %d is empty or out of order", i)
			}
		}
		time.Sleep(c.pause)
	}
	return ""
}

// checkUnconsumed simulates one pass over partitions that are all unconsumed.
func checkUnconsumed(unconsumed *unconsumedPartitions, seen map[int]time.Time, cutoff int) {
	now := time.Unix(int64(cutoff), 0)
	scan := newUnconsumedScan(unconsumed, QueuePlan{Completed: &now})
	for {
		s, ok := scan.next()
		if !ok {
			return
		}
		var page Page
		for n := 0; n < cutoff && page.Examined < pagePartitions; n++ {
			if _, due := seen[n]; !due || !before(s.after, key(n)) || s.until != (PartitionKey{}) && before(s.until, key(n)) {
				continue
			}
			page.Examined, page.Last = page.Examined+1, key(n)
			seen[n] = time.Now()
		}
		scan.seen(page, page.Examined)
	}
}

// Each pass has time for fewer checks than are due.
func TestNoRangeStarves(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour})
		b.addPartitions(q, 12000, 1, 2*time.Hour)
		b.db.cost["RetentionPage"] = 100 * time.Millisecond // five ranges a pass
		b.run(19 * time.Second)
		require.Contains(t, b.logged("msg=swept")[2], "backed_off=12000", "all are found before any is looked at again")
		q.partitions[11999].consumed = 1 // in the range that was found last
		b.run(30 * time.Second)
		require.Equal(t, 11999, q.left())
	})
}

// hold builds the ranges for a number of unconsumed partitions.
func hold(partitions int) *unconsumedPartitions {
	h := &unconsumedPartitions{}
	cutoff := time.Unix(int64(partitions), 0)
	scan := newUnconsumedScan(h, QueuePlan{Completed: &cutoff})
	for at := 0; ; {
		if _, ok := scan.next(); !ok {
			return h
		}
		n := min(pagePartitions, partitions-at)
		at += n
		scan.seen(Page{Examined: n, Last: key(at)}, n)
	}
}

// A leader must use only about 0.1 bytes per unconsumed partition.
func TestMemoryOfUnconsumedPartitions(t *testing.T) {
	t.Parallel()
	const partitions = 1_000_000
	h := hold(partitions)
	perPartition := float64(cap(h.ranges)) * float64(unsafe.Sizeof(unconsumedRange{})) / partitions
	t.Logf("%d ranges, %.3f bytes per partition", len(h.ranges), perPartition)
	require.EqualValues(t, partitions, h.count())
	require.Less(t, perPartition, 0.13)
}

// The test adds a few unconsumed partitions in every pass for a day.
func TestSmallRangesAreMerged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &unconsumedPartitions{}
		total := 0
		for range 24 * 60 * 12 {
			now := time.Now()
			for i := h.due(now); i >= 0; i = h.due(now) {
				h.settle(i, h.ranges[i].partitions, now)
			}
			total += 3
			h.add(PartitionKey{At: now, ID: uuid.Nil}, 3, now)
			time.Sleep(5 * time.Second)
		}
		require.EqualValues(t, total, h.count())
		t.Logf("%d ranges of %d partitions", len(h.ranges), total)
		require.Less(t, len(h.ranges), 2*total/pagePartitions+40)
	})
}

func BenchmarkUnconsumedPartitions(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		hold(1_000_000)
	}
}
