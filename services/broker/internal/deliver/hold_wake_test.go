package deliver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/internal/store"
)

// hubRoutes are the routes whose pops wait in the hub. The ring has tests of its own.
var hubRoutes = []deliver.Route{deliver.Specific, deliver.Discover}

func parkedOn(route deliver.Route, timeout time.Duration) deliver.Request {
	return deliver.Request{Tenant: tenant, Route: route, Queue: "q", Partition: "a", Query: query(true, timeout)}
}

// holdFor makes the prepared claims wait.
func (f *fakeStore) holdFor(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held, f.due = true, time.Now().Add(d)
}

func TestParkedPopsAreServedWhenAHoldEndsWithoutAHint(t *testing.T) {
	t.Parallel()
	for _, route := range hubRoutes {
		for _, wait := range []time.Duration{37 * time.Millisecond, 12_345 * time.Millisecond} {
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")}, []store.Popped{b.claimOf(t, "b", 0, "2")})
				b.store.holdFor(wait)
				first, second := b.start(t.Context(), parkedOn(route, time.Minute)), b.start(t.Context(), parkedOn(route, time.Minute))
				for _, a := range []result{<-first, <-second} {
					require.NotNil(t, a.popped)
					require.Equal(t, wait, a.took, route)
				}
			})
		}
	}
}

func TestAHoldAddsNoQueriesToAnIdlePop(t *testing.T) {
	t.Parallel()
	for _, route := range hubRoutes {
		var queries []int
		for _, held := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				if held {
					b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
					b.store.holdFor(time.Hour)
				}
				require.Nil(t, (<-b.start(t.Context(), parkedOn(route, 10_050*time.Millisecond))).popped)
				queries = append(queries, b.store.total())
			})
		}
		require.Equal(t, queries[0], queries[1], route)
	}
}

func TestWritesToAHeldTopicCauseNoClaimsUntilItIsResumed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		b.store.holdFor(time.Hour)
		out := b.start(t.Context(), parkedOn(deliver.Specific, time.Minute))
		time.Sleep(150 * time.Millisecond)
		for range 50 {
			b.hub.Wake(tenant, "q", "a")
			time.Sleep(20 * time.Millisecond)
		}
		require.Equal(t, 1, b.store.count("specific"), "only the first attempt")
		b.store.holdFor(0)
		b.hub.Unblock(tenant, "q", "a", "g")
		a := <-out
		require.NotNil(t, a.popped)
		require.Equal(t, 1150*time.Millisecond, a.took)
	})
}

func TestTheRingClaimsAHeldPartitionOnceAndAgainWhenItIsDue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const wait = 12_345 * time.Millisecond
		b := setup(t, config.Flow{})
		b.known(t, "a", "halted")
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		b.store.holdFor(wait)
		b.store.states = map[string]store.CandidateState{
			"a":      {Partition: "a", State: store.StateHeld, Delayed: wait},
			"halted": {Partition: "halted", State: store.StateHeld},
		}
		out := b.start(t.Context(), parkedOn(deliver.Wildcard, time.Minute))
		b.store.mu.Lock()
		b.store.pending, b.store.states = nil, nil
		b.store.mu.Unlock()
		for range 50 {
			b.list.Mark(tenant, "q", "a", 1)
			b.list.Mark(tenant, "q", "halted", 1)
			time.Sleep(200 * time.Millisecond)
		}
		a := <-out
		require.NotNil(t, a.popped)
		require.InDelta(t, wait, a.took, float64(5*time.Millisecond))
		require.Equal(t, 3, b.store.count("list"), "once for each, and once more")
	})
}
