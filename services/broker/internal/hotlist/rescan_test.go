package hotlist

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/store"
)

var errDown = errors.New("down")

func names(n int) []string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf("p-%06d", i)
	}
	return list
}

// ask checks out candidates and abandons them.
func (b *fixture) ask() (partitions []string, state State) {
	c, state := b.Checkout(tenant, "q", "g", 64, 1<<20, nil)
	partitions = c.Partitions()
	c.Abandon()
	return partitions, state
}

// drainAll claims and auto-acks all ready partitions.
func (b *fixture) drainAll() (partitions []string) {
	for {
		c, state := b.Checkout(tenant, "q", "g", 64, 1<<20, nil)
		if state != Served {
			return partitions
		}
		partitions = append(partitions, c.Partitions()...)
		vs := make([]Result, len(c.Partitions()))
		for i, p := range c.Partitions() {
			vs[i] = Result{Partition: p, PartitionID: idOf(p), Kind: TookAutoAck}
		}
		c.Return(vs)
	}
}

// Invariant seeding-in-sql: the broker never decides from memory that a group is seeded. A pop of a
// group without a ring goes to SQL, and the rescan reads its partitions in pages.
func TestOnlyReseedCreatesARing(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.push(1)
	_, state := b.ask()
	require.Equal(t, Unknown, state)
	b.limits = limits{page: 10, pages: 200, partitions: 1000}
	b.store.list(names(95)...)
	b.reseed()
	require.Equal(t, 10, b.store.pages)
	require.ElementsMatch(t, names(95), b.drainAll())
	_, state = b.Checkout(tenant, "q", "another", 1, 1, nil)
	require.Equal(t, Unknown, state)
}

func TestRescanResumesAfterReachingALimit(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string]limits{
		"pages":      {page: 10, pages: 3, partitions: 1000},
		"partitions": {page: 10, pages: 200, partitions: 30},
		"both":       {page: 7, pages: 4, partitions: 25},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, config.Hotlist{})
			b.limits = limits
			b.store.list(names(100)...)
			served := map[string]bool{}
			for range 8 {
				before := len(served)
				b.reseed()
				require.LessOrEqual(t, b.snapshot().partitions, limits.partitions, "memory stays bounded")
				for _, partition := range b.drainAll() {
					served[partition] = true
				}
				if before < 100 {
					require.Greater(t, len(served), before, "every pass reaches new partitions")
				}
			}
			require.Len(t, served, 100)
		})
	}
}

func TestFullTableRejectsPartitionsAndRequestsARescan(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.limits = limits{page: 10, pages: 200, partitions: 4}
	b.reseed()
	for _, partition := range names(4) {
		b.Mark(tenant, "q", partition, 1)
	}
	require.False(t, b.ringOf().rescan.requested)
	b.Mark(tenant, "q", "one more", 1)
	require.True(t, b.ringOf().rescan.requested)
	require.ElementsMatch(t, names(4), b.drainAll())
	b.store.list("one more")
	b.reseed()
	require.Equal(t, []string{"one more"}, b.drainAll(), "drained partitions make room")
}

func TestSignalsDuringARescanAreNotLost(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.store.onPage = func(uuid.UUID) { b.push(1) } // runs after the ring is created and before the page is read
	b.reseed()
	partitions, state := b.ask()
	require.Equal(t, Served, state)
	require.Equal(t, []string{"p"}, partitions)
}

func TestCheckoutSeesARescanThatEndsConcurrently(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	r := b.ensure(tenant, "q", "g")
	r.used.Store(false)
	r.rescan.mu.Lock() // blocks the checkout in rescanState.cold
	state := make(chan State, 1)
	go func() { _, s := b.ask(); state <- s }()
	for !r.used.Load() {
		runtime.Gosched()
	}
	r.markRows([]store.PartitionRef{{ID: idOf("p"), Name: "p"}}, nil, row)
	r.rescan.seeded, r.rescan.began = true, b.List.now()
	r.rescan.mu.Unlock()
	require.Equal(t, Served, <-state)
}

func TestColdUntilTheFirstRescanAndWhenAPartitionIsNotKnown(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	state := func() State { _, s := b.ask(); return s }
	b.store.err = errDown
	require.ErrorIs(t, b.Reseed(t.Context(), tenant, "q", "g"), errDown)
	require.Equal(t, Cold, state(), "nothing is known")
	b.store.err = nil
	b.reseed()
	require.Equal(t, Empty, state())
	b.advance(rescanPause)
	b.Mark(tenant, "q", "", 1)
	require.Equal(t, Cold, state(), "an unknown partition has messages")
	b.reseed()
	require.Equal(t, Empty, state())
	b.Mark(tenant, "q", "", 1)
	require.Equal(t, Empty, state(), "the next rescan is not due before the pause ends")
	b.advance(rescanPause)
	require.Equal(t, Cold, state())
	b.reseed()
	b.advance(rescanPause)
	b.MarkGroup(tenant, "q", "", "other")
	require.Equal(t, Empty, state())
	b.MarkGroup(tenant, "q", "", "g")
	require.Equal(t, Cold, state())
	b.push(1)
	require.Equal(t, Served, state(), "a cold ring still serves known partitions")
	b.drainAll()
	b.reseed()
	b.advance(3 * rescanEvery)
	require.Equal(t, Cold, state(), "an inactive ring is not rescanned")
}

func TestReseedsThatWaitShareOnePass(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	entered, leave := make(chan struct{}), make(chan struct{})
	var pages atomic.Int32
	b.store.onPage = func(uuid.UUID) {
		if pages.Add(1) == 1 {
			close(entered)
			<-leave
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() { b.reseed() })
	<-entered
	for range 20 {
		wg.Go(func() { b.reseed() })
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, b.Reseed(ctx, tenant, "q", "g"), context.Canceled)
	close(leave)
	wg.Wait()
	require.LessOrEqual(t, pages.Load(), int32(21))
	require.GreaterOrEqual(t, pages.Load(), int32(2), "callers do not share a pass that started before them")
}

func TestCancelledRescanIsRepeatedWithoutBackoff(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	ctx, cancel := context.WithCancel(t.Context())
	b.store.onPage = func(uuid.UUID) { cancel() }
	require.ErrorIs(t, b.Reseed(ctx, tenant, "q", "g"), context.Canceled)
	_, state := b.ask()
	require.Equal(t, Cold, state)
	require.Zero(t, b.ringOf().rescan.failed, "cancellation does not count as a failure")
	b.reseed()
	_, state = b.ask()
	require.Equal(t, Empty, state)
}

func TestFailedRescansBackOff(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.reseed()
	b.ask()
	b.store.err = errDown
	b.advance(rescanEvery)
	b.rescanDue(t.Context())
	w := &b.ringOf().rescan
	require.Equal(t, 1, w.failed)
	require.Greater(t, w.due(rescanEvery), b.List.now())
	before := b.store.pages
	b.rescanDue(t.Context())
	require.Equal(t, before, b.store.pages)
	b.store.err = nil
	b.advance(time.Second)
	b.ask()
	b.rescanDue(t.Context())
	require.Zero(t, w.failed)
}

func TestAdmissionIsTakenForEveryPage(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.limits.page = 10
	taken, given := 0, 0
	b.deps.Admit = func(context.Context) (func(), error) {
		taken++
		return func() { given++ }, nil
	}
	b.store.list(names(25)...)
	b.reseed()
	require.Equal(t, [2]int{3, 3}, [2]int{taken, given})
	b.deps.Admit = func(context.Context) (func(), error) { return nil, errDown }
	require.ErrorIs(t, b.Reseed(t.Context(), tenant, "q", "g"), errDown)
}

func TestRescansOfRingsAreStaggered(t *testing.T) {
	t.Parallel()
	w := &rescanState{phase: int64(7 * time.Second), seeded: true}
	s := func(n int) int64 { return int64(time.Duration(n) * time.Second) }
	for began, due := range map[int]int{0: 7, 6: 7, 7: 37, 20: 37, 36: 37, 37: 67} {
		w.began, w.ended = s(began), s(began)
		require.Equal(t, s(due), w.due(30*time.Second), "begun at %d", began)
	}
	w.began, w.ended, w.requested = s(8), s(10), true
	require.Equal(t, s(18), w.due(30*time.Second), "a requested pass waits four times the last duration")
	w.ended, w.requested = s(35), false
	require.Equal(t, s(62), w.due(30*time.Second), "a long pass is followed by an equal pause")
	b := setup(t, config.Hotlist{})
	phases := map[int64]bool{}
	for _, group := range names(50) {
		r := newRing(newQueue(b.List, key{tenant, "q"}, 1), group)
		require.Less(t, r.rescan.phase, int64(phaseSpread))
		phases[r.rescan.phase] = true
	}
	require.Greater(t, len(phases), int(phaseSpread/RescanTick)-2)
}

func TestSlowRescansAreRarer(t *testing.T) {
	t.Parallel()
	for cost, want := range map[time.Duration]time.Duration{
		time.Second: rescanEvery, 5 * time.Second: 100 * time.Second, 25 * time.Second: stretchMax * rescanEvery,
	} {
		b := setup(t, config.Hotlist{})
		var began []int64
		b.store.onPage = func(uuid.UUID) {
			began = append(began, b.List.now())
			b.advance(cost)
		}
		b.reseed()
		for len(began) < 5 {
			b.advance(time.Second)
			_, state := b.ask()
			require.Equal(t, Empty, state, "the ring stays warm while a pop waits")
			require.NoError(t, b.poll())
			b.rescanDue(t.Context())
		}
		require.Equal(t, want, time.Duration(began[4]-began[3]), "rescans of %v", cost)
		b.advance(lookAhead(rescanEvery) + time.Second)
		_, state := b.ask()
		require.Equal(t, Cold, state, "nothing has looked for lost hints meanwhile")
	}
}

func TestOnlyActiveRingsAreRescanned(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.reseed()
	b.advance(2 * rescanEvery)
	b.rescanDue(t.Context())
	require.Equal(t, 1, b.store.pages)
	b.ask()
	b.rescanDue(t.Context())
	require.Equal(t, 2, b.store.pages)
}

func TestDroppedRingIgnoresLateCheckIns(t *testing.T) {
	t.Parallel()
	for name, drop := range map[string]func(b *fixture){
		"queue":               func(b *fixture) { b.DropQueue(tenant, "q") },
		"group":               func(b *fixture) { b.DropGroup(tenant, "q", "g") },
		"group in all queues": func(b *fixture) { b.DropGroup(tenant, "", "g") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupQueue(t, plain)
			b.rows()
			old := b.take(1)
			drop(b)
			_, state := b.ask()
			require.Equal(t, Unknown, state)
			b.reseed()
			old.Return([]Result{resultOf(b, Took)})
			old.Abandon()
			b.acked()
			require.Equal(t, idle, b.stateOf("p"))
			b.check()
		})
	}
	b := setupQueue(t, plain)
	b.DropGroup(uuid.New(), "", "g")
	b.DropGroup(tenant, "other", "g")
	_, state := b.ask()
	require.Equal(t, Empty, state)
}

func TestRescanOfADroppedRingChangesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.store.list(names(10)...)
	b.store.onPage = func(uuid.UUID) { b.DropQueue(tenant, "q") }
	b.reseed()
	require.Zero(t, b.snapshot())
}

func TestSweepDropsUnusedRingsAndQueues(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	b.sweep()
	require.NotNil(t, b.ringOf(), "the first sweep only clears the used flag")
	b.sweep()
	require.Nil(t, b.queueOf())

	b = setupQueue(t, plain)
	b.push(1)
	b.sweep()
	c := b.take(1)
	b.sweep()
	b.sweep()
	b.sweep()
	require.NotNil(t, b.ringOf(), "a partition is checked out")
	c.Return([]Result{resultOf(b, Took)})
	b.sweep()
	require.Nil(t, b.queueOf(), "pushes alone do not keep a queue")

	b = setupQueue(t, plain)
	for range 5 {
		b.sweep()
		b.ask()
	}
	require.NotNil(t, b.ringOf(), "pops keep the ring")
}

func TestSweepFreesTheNumbersOfIdlePartitions(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.store.list(names(5000)...)
	b.reseed()
	require.Len(t, b.drainAll(), 5000)
	b.push(1)
	c := b.take(1)
	b.sweep()
	require.Equal(t, 1, b.snapshot().partitions)
	c.Return([]Result{leasedTo(b, 9)})
	b.acked()
	require.Equal(t, idle, b.stateOf("p"), "a partition in use keeps its number and id")
	b.reseed()
	require.Len(t, b.drainAll(), 5000)
	b.check()
}

func TestRecreatedPartitionIsFoundByItsNewID(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	b.rows()
	b.taken(8)
	id := uuid.New()
	b.push(1)
	b.advance(2 * time.Second)
	b.result(Result{Partition: "p", PartitionID: id, Kind: Took, BatchEnd: 8, LastOffset: 9})
	b.acked()
	require.Equal(t, wheel, b.stateOf("p"))
	b.Promote(id, "g", CurrentLease)
	require.Equal(t, ready, b.stateOf("p"))
}

func TestWatchMarksRecentlyWrittenPartitions(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.reseed()
	require.NoError(t, b.poll())
	require.Len(t, b.store.watches, 1, "a new ring is assumed to have a waiter")
	b.advance(waiterTimeout + 1)
	b.store.recent = map[string][]store.PartitionRef{"q/g": {{ID: idOf("p"), Name: "p"}}}
	require.NoError(t, b.poll())
	require.Len(t, b.store.watches, 1, "no pop is waiting")
	b.store.watches = nil
	_, state := b.ask()
	require.Equal(t, Empty, state)
	require.NoError(t, b.poll())
	require.Equal(t, []time.Duration{waiterTimeout + 1 + WatchSpan - WatchTick}, b.store.watches, "the query covers the missed runs")
	require.Equal(t, []string{"p"}, b.waker.take())
	require.Equal(t, ready, b.stateOf("p"))
	b.advance(waiterTimeout + 1)
	require.NoError(t, b.poll())
	require.Len(t, b.store.watches, 1, "the waiter has timed out")
}

// Moving all cursors of a group ends its leases, so the repair unparks the leased partitions.
func TestRepairUnparksLeasedPartitions(t *testing.T) {
	t.Parallel()
	for name, repair := range map[string]func(b *fixture){
		"at once":        func(b *fixture) { require.NoError(b.t, b.Repair(b.t.Context(), tenant, "q", "g")) },
		"when it is due": func(b *fixture) { b.MarkGroup(tenant, "q", "", "g"); b.pass(time.Second); b.rescanDue(b.t.Context()) },
		"after a failure": func(b *fixture) {
			b.store.err = errDown
			require.ErrorIs(b.t, b.Repair(b.t.Context(), tenant, "q", "g"), errDown)
			b.store.err = nil
			b.reseed()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupQueue(t, plain)
			b.push(1)
			b.taken(9)
			b.store.list("p")
			b.reseed()
			_, state := b.ask()
			require.Equal(t, Empty, state, "a rescan does not unpark a leased partition")
			repair(b)
			c := b.take(1)
			require.Equal(t, []string{"p"}, c.Partitions())
			c.Return([]Result{leasedTo(b, 9)})
			b.reseed()
			_, state = b.ask()
			require.Equal(t, Empty, state, "the next rescan is an ordinary one")
		})
	}
}

func TestRepairWithoutARingDoesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	require.NoError(t, b.Repair(t.Context(), tenant, "q", "g"))
	b.reseed()
	pages := b.store.pages
	require.NoError(t, b.Repair(t.Context(), tenant, "q", "another"))
	require.Equal(t, pages, b.store.pages, "a group without a ring is not rescanned")
}
