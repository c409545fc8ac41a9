package deliver_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/store"
)

// known builds the group's ring, so that it is warm.
func (b *fixture) known(t *testing.T, pending ...string) {
	t.Helper()
	for _, name := range pending {
		b.store.pending = append(b.store.pending, store.PartitionRef{ID: uuid.New(), Name: name})
	}
	require.NoError(t, b.list.Reseed(t.Context(), tenant, "q", "g"))
	b.store.forgetCalls()
}

func (b *fixture) ready() int { return b.list.Ready(tenant, "q", "g") }

func TestFirstContactSearchesAndDerivesTheRing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		b.store.pending = []store.PartitionRef{{ID: uuid.New(), Name: "b"}}
		popped, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
		require.NoError(t, err)
		require.NotNil(t, popped)
		synctest.Wait()
		require.Equal(t, 1, b.store.count("wildcard"))
		require.Positive(t, b.store.count("reseed"))
		require.Equal(t, 1, b.ready(), "what the walk has found")

		b.store.states = map[string]store.CandidateState{"b": {Partition: "b", State: store.StateEmpty}}
		_, err = b.svc.Pop(t.Context(), wildcard(query(false, 0)))
		require.NoError(t, err)
		require.Equal(t, 1, b.store.count("wildcard"), "from now on the ring knows")
		require.Equal(t, [][]string{{"b"}}, b.store.listed)
	})
}

func TestWaitingPopsTakeTurnsToSearch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")}, []store.Popped{b.claimOf(t, "b", 0, "2")})
		b.store.pending = []store.PartitionRef{{ID: uuid.New(), Name: "b"}}
		var searches, delivered atomic.Int32
		slow := make(chan struct{})
		b.store.onSearch = func() { searches.Add(1); <-slow }
		var pops sync.WaitGroup
		for range 4 {
			pops.Go(func() {
				if popped, _ := b.svc.Pop(t.Context(), wildcard(query(true, 10*time.Second))); popped != nil {
					delivered.Add(1)
				}
			})
		}
		synctest.Wait()
		require.EqualValues(t, 1, searches.Load())
		close(slow)
		synctest.Wait()
		require.EqualValues(t, 2, delivered.Load(), "the others do not wait for their next re-check")
		pops.Wait()
	})
}

func TestCandidatesGoBackWithTheirResults(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t, "took", "empty", "leased", "locked", "unjudged")
		b.store.add([]store.Popped{b.claimOf(t, "took", 0, "1", "2")})
		b.store.lastOffset = 200 // there is more
		until := time.Now().Add(600 * time.Millisecond)
		b.store.states = map[string]store.CandidateState{
			"empty":  {Partition: "empty", State: store.StateEmpty},
			"leased": {Partition: "leased", State: store.StateLeased, Until: until},
			"locked": {Partition: "locked", State: store.StateLeased, Until: until, Locked: true},
		}
		q := query(false, 0)
		q.Partitions = 3
		popped, err := b.svc.Pop(t.Context(), wildcard(q))
		require.NoError(t, err)
		require.Len(t, popped.Messages(), 2)
		require.Len(t, b.store.listed[0], 5)
		require.Equal(t, 1, b.ready(), "the claim did not come to it")
		time.Sleep(100 * time.Millisecond)
		require.Equal(t, 2, b.ready(), "only its row was locked")
		time.Sleep(1100 * time.Millisecond)
		require.Equal(t, 4, b.ready(), "all but the empty one")
	})
}

func TestAPopContinuesPastStaleCandidates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t, "a", "b", "c", "d", "e")
		b.store.states = make(map[string]store.CandidateState)
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			b.store.states[name] = store.CandidateState{Partition: name, State: store.StateEmpty}
		}
		popped, err := b.svc.Pop(t.Context(), wildcard(query(true, time.Second)))
		require.NoError(t, err)
		require.Nil(t, popped)
		require.Equal(t, 2, b.store.count("list"), "one, then four")
		require.Zero(t, b.ready())
	})
}

func TestAnEmptyRingCostsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t)
		releases := b.exhaust(t) // not even a slot
		q := query(true, 5*time.Second)
		q.Batch = 1 // a larger batch would read the queue's minPopWaitTime
		out := b.start(t.Context(), wildcard(q))
		synctest.Wait()
		require.Equal(t, 1, b.svc.Waiting(), "it is parked, and does not stand in line for a slot")
		a := <-out
		require.NoError(t, a.err)
		require.Nil(t, a.popped)
		require.Equal(t, 5*time.Second, a.took)
		require.Equal(t, b.store.total(), b.store.count("recent")+b.store.count("reseed"), "only what all pops share")
		for _, release := range releases {
			release()
		}
	})
}

func TestParkedPopsShareOneQueryASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const pops = 2000
		b := setup(t, config.Flow{})
		b.known(t)
		outs := make([]<-chan result, pops)
		for i := range outs {
			outs[i] = b.start(t.Context(), wildcard(query(true, 15*time.Second)))
		}
		time.Sleep(9500 * time.Millisecond)
		synctest.Wait()
		require.LessOrEqual(t, b.store.count("recent"), 10)
		require.GreaterOrEqual(t, b.store.count("recent"), 9)
		require.Equal(t, b.store.total(), b.store.count("recent")+b.store.count("reseed"), "and no other")
		for _, out := range outs {
			require.NoError(t, (<-out).err)
		}
	})
}

func TestSpecificPopsShareTheirProbes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const pops = 100
		b := setup(t, config.Flow{})
		outs := make([]<-chan result, pops)
		req := deliver.Request{Tenant: tenant, Route: deliver.Specific, Queue: "q", Partition: "p", Query: query(true, 15*time.Second)}
		for i := range outs {
			outs[i] = b.start(t.Context(), req)
		}
		require.Equal(t, pops, b.store.count("specific"), "their first attempt")
		time.Sleep(10 * time.Second)
		require.LessOrEqual(t, b.store.total()-pops, 13)
		require.Equal(t, pops, b.store.count("specific"))
		for _, out := range outs {
			require.NoError(t, (<-out).err)
		}
	})
}

func TestAPopThatDoesNotWaitRevalidatesAnEmptyRingOnceASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t)
		now := func() *deliver.Result {
			popped, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
			require.NoError(t, err)
			return popped
		}
		for range 5 {
			require.Nil(t, now())
		}
		require.Equal(t, 1, b.store.count("wildcard"))
		time.Sleep(time.Second)
		b.store.add([]store.Popped{b.claimOf(t, "unannounced", 0, "1")})
		require.NotNil(t, now())
		require.Equal(t, 2, b.store.count("wildcard"))
		require.Equal(t, 1, b.ready(), "its lease is tracked")
	})
}

func TestAnUnregisteredGroupIsRegistered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t, "a", "b")
		b.store.unseeded = true
		b.store.states = map[string]store.CandidateState{
			"a": {Partition: "a", State: store.StateEmpty}, "b": {Partition: "b", State: store.StateEmpty},
		}
		popped, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
		require.NoError(t, err)
		require.Nil(t, popped)
		require.Equal(t, []int{1, 1}, []int{b.store.count("list"), b.store.count("wildcard")}, "at once")
		synctest.Wait()

		// Messages that were claimed anyway are delivered, and the next pop registers the group.
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		popped, err = b.svc.Pop(t.Context(), wildcard(query(false, 0)))
		require.NoError(t, err)
		require.NotNil(t, popped)
		require.Equal(t, []int{2, 1}, []int{b.store.count("list"), b.store.count("wildcard")})
		_, err = b.svc.Pop(t.Context(), wildcard(query(false, 0)))
		require.NoError(t, err)
		require.Equal(t, 2, b.store.count("wildcard"))
	})
}

func TestAFailedClaimGivesItsCandidatesBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t, "a", "b")
		b.store.errs = []error{errRejected, errRejected} // in the round, and then alone
		_, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
		require.ErrorIs(t, err, deliver.ErrFailed)
		require.Equal(t, 2, b.ready())

		// So does a pop whose client disconnects between two tries.
		ctx, cancel := context.WithCancel(t.Context())
		b.store.errs, b.store.onClaim = []error{errAborted, errAborted}, cancel
		_, err = b.svc.Pop(ctx, wildcard(query(false, 0)))
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, 2, b.ready())
	})
}

func TestWhatARoundClaimsForAClientThatLeftIsHandedBack(t *testing.T) {
	t.Parallel()
	for name, pending := range map[string]bool{"that finds nothing": false, "that delivers": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				b.known(t)
				popped, parked, err := b.svc.Begin(t.Context(), wildcard(query(true, 10*time.Second)))
				require.NoError(t, err)
				require.Nil(t, popped)
				var got result
				parked.OnResult(func(popped *deliver.Result, err error) { got = result{popped: popped, err: err} })
				b.store.onClaim = parked.Cancel
				b.store.states = map[string]store.CandidateState{"a": {Partition: "a", State: store.StateEmpty}}
				if pending {
					b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
				}
				b.list.Mark(tenant, "q", "a", 1)
				synctest.Wait()
				require.ErrorIs(t, got.err, context.Canceled)
				require.Equal(t, pending, b.store.count("return") == 1)
				require.Zero(t, b.svc.Waiting())
			})
		})
	}
}

func TestCandidatesAreNotHeldInTheAdmissionQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t, "a")
		releases := b.exhaust(t)
		out := b.start(t.Context(), wildcard(query(false, 0)))
		require.Equal(t, 1, b.ready())
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		for _, release := range releases {
			release()
		}
		require.NotNil(t, (<-out).popped)
	})
}

func TestOnePopIsWokenForEachReadyPartition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t)
		outs := make([]<-chan result, 10)
		for i := range outs {
			outs[i] = b.start(t.Context(), wildcard(query(true, 10*time.Second)))
		}
		time.Sleep(3500 * time.Millisecond)
		for _, partition := range []string{"a", "b", "c"} {
			b.store.add([]store.Popped{b.claimOf(t, partition, 0, "1")})
			b.list.Mark(tenant, "q", partition, 1)
		}
		synctest.Wait()
		served := 0
		for _, out := range outs {
			select {
			case a := <-out:
				require.NotNil(t, a.popped)
				served++
			default:
			}
		}
		require.Equal(t, 3, served)
		b.svc.Close()
		for _, out := range outs {
			select {
			case <-out:
			default:
			}
		}
	})
}

func TestMinPopWaitHoldsPopsOfTheRing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.store.minWait = 300
		q := query(true, 10*time.Second)
		q.Batch = 2
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		a := <-b.start(t.Context(), wildcard(q))
		require.NotNil(t, a.popped)
		require.Equal(t, 300*time.Millisecond, a.took, "also a first contact")

		b.known(t)
		out := b.start(t.Context(), wildcard(q))
		time.Sleep(5500 * time.Millisecond)
		require.Zero(t, b.store.count("estimate"), "there is nothing to wait for")
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		b.list.Mark(tenant, "q", "a", 1)
		a = <-out
		require.NotNil(t, a.popped)
		require.Equal(t, 5800*time.Millisecond, a.took)
		require.Equal(t, 1, b.store.count("estimate"), "the ring would have heard of more")

		// The wait ends early once a full batch has been announced.
		out = b.start(t.Context(), wildcard(q))
		b.store.add([]store.Popped{b.claimOf(t, "b", 0, "1")})
		b.list.Mark(tenant, "q", "b", 1)
		time.Sleep(100 * time.Millisecond)
		b.store.mu.Lock()
		b.store.claims[0] = []store.Popped{b.claimOf(t, "b", 0, "1", "2")}
		b.store.mu.Unlock()
		b.list.Mark(tenant, "q", "b", 1)
		a = <-out
		require.Len(t, a.popped.Messages(), 2)
		require.Less(t, a.took, 200*time.Millisecond)
	})
}

func TestANewMinPopWaitHoldsThePopsThatAlreadyWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t)
		q := query(true, 10*time.Second)
		q.Batch = 2
		out := b.start(t.Context(), wildcard(q))
		synctest.Wait()
		b.store.mu.Lock()
		b.store.minWait = 300
		b.store.mu.Unlock()
		b.list.Changed(tenant, "q")
		time.Sleep(time.Second)
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		b.list.Mark(tenant, "q", "a", 1)
		require.Equal(t, 1300*time.Millisecond, (<-out).took)
	})
}

// exhaust takes every slot.
func (b *fixture) exhaust(t *testing.T) (releases []func()) {
	t.Helper()
	for {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		release, err := b.gate.Acquire(ctx, limits.ClassPop)
		cancel()
		if err != nil {
			return releases
		}
		releases = append(releases, release)
	}
}

func TestPagesThatAnotherBrokerLeftAreSeeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.store.mu.Lock()
		b.store.pendingPages = 3
		b.store.mu.Unlock()
		time.Sleep(time.Minute)
		synctest.Wait()
		require.Zero(t, b.store.pendingPages)
	})
}
