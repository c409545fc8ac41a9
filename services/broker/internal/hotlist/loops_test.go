package hotlist

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

// live runs a test in a synctest bubble, with the list's background loops running.
func live(t *testing.T, cfg config.Hotlist, test func(t *testing.T, b *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &fixture{t: t, store: &fakeStore{settings: map[string]queues.QueueSettings{}, partitions: map[string][]store.PartitionRef{}, recent: map[string][]store.PartitionRef{}}, waker: &fakeWaker{woken: make(chan struct{}, 1)}}
		l := New(brokertest.Defaults(cfg), Deps{Store: b.store, Settings: queues.NewSettings(queues.SettingsConfig{}, b.store), Waker: b.waker, Meter: noop.Meter{}, Logger: logtest.New(t)})
		b.List = l
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- l.Run(ctx) }()
		go every(ctx, WatchTick, nil, func(context.Context) time.Duration { _ = b.poll(); return 0 })
		b.reseed()
		test(t, b)
		cancel()
		require.NoError(t, <-done)
	})
}

// woken waits for the next wake and returns how long that took.
func (b *fixture) woken() time.Duration {
	began := time.Now()
	<-b.waker.woken
	return time.Since(began)
}

// wait polls like a parked pop, once a second or when woken, until it gets candidates. It returns
// how long that took.
func (b *fixture) wait() time.Duration {
	began := time.Now()
	for {
		if _, state := b.ask(); state == Served {
			return time.Since(began)
		}
		select {
		case <-b.waker.woken:
		case <-time.After(time.Second):
		}
	}
}

func TestLostHintCostsAtMostTwoSeconds(t *testing.T) {
	t.Parallel()
	for _, offset := range []time.Duration{0, 100 * time.Millisecond, 500 * time.Millisecond, 999 * time.Millisecond} {
		t.Run(fmt.Sprint(offset), func(t *testing.T) {
			t.Parallel()
			live(t, config.Hotlist{}, func(t *testing.T, b *fixture) {
				_, state := b.ask()
				require.Equal(t, Empty, state)
				time.Sleep(3*time.Second + offset)
				b.ask()
				b.store.mu.Lock() // simulate a write whose hint is lost
				b.store.recent["q/g"] = []store.PartitionRef{{ID: idOf("p"), Name: "p"}}
				b.store.mu.Unlock()
				require.LessOrEqual(t, b.wait(), 2*time.Second)
			})
		})
	}
}

func TestAllRingsShareOneWatchQueryPerSecond(t *testing.T) {
	t.Parallel()
	live(t, config.Hotlist{}, func(t *testing.T, b *fixture) {
		for i := range 20 {
			require.NoError(t, b.Reseed(t.Context(), tenant, fmt.Sprint("queue-", i), "g"))
		}
		for range 100 {
			for i := range 20 {
				b.Checkout(tenant, fmt.Sprint("queue-", i), "g", 1, 1, nil)
			}
			time.Sleep(100 * time.Millisecond)
		}
		b.store.mu.Lock()
		defer b.store.mu.Unlock()
		require.InDelta(t, 10, len(b.store.watches), 1)
	})
}

func TestFullRescanRunsEveryThirtySeconds(t *testing.T) {
	t.Parallel()
	live(t, config.Hotlist{}, func(t *testing.T, b *fixture) {
		b.ask()
		time.Sleep(40 * time.Second) // the watch query does not return the partition below
		b.store.list("p")
		require.LessOrEqual(t, b.wait(), rescanEvery+RescanTick)
	})
}

func TestWatchOverflowTriggersARescan(t *testing.T) {
	t.Parallel()
	for written, want := range map[int]state{watchLimit - 1: idle, watchLimit: ready} {
		live(t, config.Hotlist{Reseed: 1000 * time.Hour}, func(t *testing.T, b *fixture) {
			b.ask()
			b.store.list("p")
			b.store.mu.Lock()
			for i := range written {
				b.store.recent["q/g"] = append(b.store.recent["q/g"], store.PartitionRef{ID: idOf(fmt.Sprint(i)), Name: fmt.Sprint(i)})
			}
			b.store.mu.Unlock()
			time.Sleep(WatchTick * 3 / 2)
			require.Equal(t, want, b.stateOf("p"))
		})
	}
}

func TestWatchReadsFurtherBackAfterAFailure(t *testing.T) {
	t.Parallel()
	live(t, config.Hotlist{}, func(t *testing.T, b *fixture) {
		step := func(err error, n int) {
			b.store.mu.Lock()
			b.store.err = err
			b.store.mu.Unlock()
			for range n {
				b.ask()
				time.Sleep(WatchTick)
			}
		}
		step(nil, 2)
		step(errDown, 5)
		step(nil, 4)
		b.store.mu.Lock()
		defer b.store.mu.Unlock()
		longest := time.Duration(0)
		for _, span := range b.store.watches {
			longest = max(longest, span)
		}
		require.GreaterOrEqual(t, longest, 5*WatchTick+WatchSpan-WatchTick)
		require.Equal(t, WatchSpan, b.store.watches[len(b.store.watches)-1])
	})
}

func TestLockedPartitionIsRetriedSoon(t *testing.T) {
	t.Parallel()
	live(t, config.Hotlist{}, func(t *testing.T, b *fixture) {
		for range 20 {
			b.push(1)
			<-b.waker.woken
			b.is(Locked)
			<-b.waker.woken // by the check-in
			took := b.woken()
			require.GreaterOrEqual(t, took, LockPark)
			require.LessOrEqual(t, took, LockPark+LockJitter+tickMin)
			require.Equal(t, ready, b.stateOf("p"))
			b.is(Nothing)
			time.Sleep(time.Second)
		}
	})
}

func TestAckFreesAPartitionImmediately(t *testing.T) {
	t.Parallel()
	live(t, config.Hotlist{}, func(t *testing.T, b *fixture) {
		b.push(1)
		<-b.waker.woken
		b.taken(8)
		time.Sleep(50 * time.Millisecond)
		b.acked()
		require.Zero(t, b.woken())
		require.Equal(t, ready, b.stateOf("p"))
		b.taken(9)
		b.back() // the lease ended with a failed message
		require.Zero(t, b.woken())
		require.Equal(t, ready, b.stateOf("p"))
	})
}

func TestMarkWakesAtOnce(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	b.push(1)
	b.waker.take()
	b.Mark(tenant, "q", "a", 1)
	b.MarkGroup(tenant, "q", "b", "g")
	b.Mark(tenant, "q", "", 1)
	require.Equal(t, []string{"a", "b", ""}, b.waker.take())
	b.Mark(tenant, "unknown", "p", 1)
	require.Equal(t, []string{"p"}, b.waker.take(), "single-partition pops wait without a ring")
}

func TestReturnedPartitionsWakeAnotherPop(t *testing.T) {
	t.Parallel()
	for name, give := range map[string]func(b *fixture, c *Checkout){
		"not reached": func(_ *fixture, c *Checkout) { c.Return(nil) },
		"abandoned":   func(_ *fixture, c *Checkout) { c.Abandon() },
		"more left":   func(_ *fixture, c *Checkout) { c.Return([]Result{autoAckedTo(3)}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupQueue(t, plain)
			b.push(1)
			c := b.take(1)
			b.pass(time.Second)
			b.waker.take()
			give(b, c)
			require.Equal(t, []string{"freed"}, b.waker.take())
			c.Return([]Result{resultOf(b, Nothing)})
			c.Abandon()
			require.Equal(t, ready, b.stateOf("p"), "only the first call counts")
		})
	}
}

func TestCheckoutIsFairAndStopsWhenTheBatchIsCovered(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.reseed()
	for _, partition := range []string{"a", "b", "c", "d"} {
		b.Mark(tenant, "q", partition, 10)
		b.advance(time.Millisecond)
	}
	c, _ := b.Checkout(tenant, "q", "g", 64, 20, nil)
	require.Equal(t, []string{"a", "b"}, c.Partitions())
	c.Return([]Result{{Partition: "a", Kind: TookAutoAck, BatchEnd: 1, LastOffset: 2}})
	c, _ = b.Checkout(tenant, "q", "g", 3, 1<<20, nil)
	require.Equal(t, []string{"b", "c", "d"}, c.Partitions(), "unreached partitions keep their place")
	c.Abandon()
	partitions, _ := b.ask()
	require.Equal(t, []string{"a", "b", "c", "d"}, partitions, "abandoned partitions go to the tail")
	require.Equal(t, 4, b.Ready(tenant, "q", "g"))
	b.advance(time.Second)
	age, n := b.Oldest()
	require.Equal(t, time.Second, age)
	require.Equal(t, 4, n)
	b.advance(time.Hour)
	_, n = b.Oldest()
	require.Zero(t, n, "inactive rings are excluded")
	for range 20 {
		c := b.take(1)
		require.Len(t, c.Partitions(), 1)
		c.Abandon()
	}
}

func TestRunSweepsReportsAndReloadsSettings(t *testing.T) {
	t.Parallel()
	live(t, config.Hotlist{}, func(t *testing.T, b *fixture) {
		require.NoError(t, b.Reseed(t.Context(), tenant, "other", "g"))
		for range 3*idleSweep/time.Second + 20 {
			b.ask()
			time.Sleep(time.Second)
		}
		passes, _, _ := b.stats.take()
		require.LessOrEqual(t, passes, 2, "the report resets the counts")
		require.Nil(t, b.queue(tenant, "other"), "swept")
		b.Changed(tenant, "q")
		time.Sleep(time.Millisecond)
		synctest.Wait()
		require.NotZero(t, b.queueOf().options().read, "settings are reloaded immediately")
	})
}

// TestPushersAndPoppersInParallel checks that pops consume every message,
// while sweeps, rescans and abandoned checkouts happen concurrently.
func TestPushersAndPoppersInParallel(t *testing.T) {
	t.Parallel()
	const pushers, poppers, perPusher, partitions = 4, 4, 500, 40
	db := &sharedDatabase{left: map[string]int{}}
	l := New(brokertest.Defaults(config.Hotlist{Reseed: time.Second}), Deps{Store: db, Settings: queues.NewSettings(queues.SettingsConfig{}, db), Waker: noopWaker{}, Meter: noop.Meter{}, Logger: logtest.New(t)})
	l.idleSweep = 20 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	var background, work sync.WaitGroup
	background.Go(func() { _ = l.Run(ctx) })
	require.NoError(t, l.Reseed(ctx, tenant, "q", "g"))
	var taken atomic.Int64
	for i := range poppers {
		work.Go(func() {
			for n := 0; taken.Load() < pushers*perPusher; n++ {
				c, state := l.Checkout(tenant, "q", "g", 4, 10, nil)
				if state == Empty {
					runtime.Gosched()
					continue
				}
				if state != Served {
					_ = l.Reseed(ctx, tenant, "q", "g")
					continue
				}
				if (n+i)%7 == 0 {
					c.Abandon()
					continue
				}
				vs := db.claim(c.Partitions())
				for _, v := range vs {
					taken.Add(v.BatchEnd)
				}
				c.Return(vs)
			}
		})
	}
	for i := range pushers {
		work.Go(func() {
			for n := range perPusher {
				partition := fmt.Sprint((n*7 + i) % partitions)
				db.push(partition)
				switch n % 3 {
				case 0:
					l.Mark(tenant, "q", partition, 1)
				case 1:
					l.Mark(tenant, "q", partition, 1)
				default:
					l.Mark(tenant, "q", partition, 1)
					l.Promote(idOf(partition), "g", CurrentLease)
					l.Changed(tenant, "q")
				}
			}
		})
	}
	work.Wait()
	cancel()
	background.Wait()
	require.EqualValues(t, pushers*perPusher, taken.Load())
}

// sharedDatabase counts the unconsumed messages in each partition of one queue.
type sharedDatabase struct {
	mu   sync.Mutex
	left map[string]int
}

func (d *sharedDatabase) push(partition string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.left[partition]++
}

// claim takes up to three messages of each partition.
func (d *sharedDatabase) claim(partitions []string) (vs []Result) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, partition := range partitions {
		v := Result{Partition: partition, PartitionID: idOf(partition), Kind: Nothing}
		if n := min(3, d.left[partition]); n > 0 {
			v.Kind, v.BatchEnd, v.LastOffset = TookAutoAck, int64(n), int64(d.left[partition])
			d.left[partition] -= n
		}
		vs = append(vs, v)
	}
	return vs
}

func (d *sharedDatabase) pending() (refs []store.PartitionRef) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for partition, n := range d.left {
		if n > 0 {
			refs = append(refs, store.PartitionRef{ID: idOf(partition), Name: partition})
		}
	}
	return refs
}

func (d *sharedDatabase) QueueSettings(context.Context, uuid.UUID, string) (queues.Stored, bool, error) {
	return queues.Stored{}, true, nil
}

func (d *sharedDatabase) HotlistRescan(context.Context, store.HotlistRing, uuid.UUID, int, time.Duration) ([]store.PartitionRef, store.Waits, error) {
	return d.pending(), nil, nil
}

func (d *sharedDatabase) HotlistWatch(context.Context, []store.HotlistRing, []store.KnownPush, time.Duration, int, time.Duration) ([]store.HotlistSight, error) {
	return nil, nil
}

// A caller that expects new messages can run the watch query without waiting for its tick.
func TestPollRunsTheWatchQueryImmediately(t *testing.T) {
	t.Parallel()
	live(t, config.Hotlist{}, func(t *testing.T, b *fixture) {
		time.Sleep(10 * time.Second)
		require.NoError(t, b.poll())
		b.store.mu.Lock()
		b.store.recent["q/g"] = []store.PartitionRef{{ID: idOf("p"), Name: "p"}}
		b.store.mu.Unlock()
		_, state := b.ask()
		require.Equal(t, Empty, state)
		began := time.Now()
		require.NoError(t, b.poll())
		<-b.waker.woken
		_, state = b.ask()
		require.Equal(t, Served, state)
		require.Equal(t, began, time.Now())
	})
}

func (*sharedDatabase) HotlistUnleased(context.Context, []store.LaneGroup) ([]int, error) {
	return nil, nil
}

func (*sharedDatabase) PendingRings(context.Context, []store.HotlistRing, int) ([]int, error) {
	panic("the test has one ring")
}
