package hotlist

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/store"
)

func TestAHeldPartitionBecomesReadyWhenItsHoldEnds(t *testing.T) {
	t.Parallel()
	const wait = 7*24*time.Hour + 3*time.Millisecond
	for source, learn := range map[string]func(b *fixture){
		"ack": func(b *fixture) { b.Hold(tenant, "q", "p", "g", wait) },
		"claim": func(b *fixture) {
			b.Mark(tenant, "q", "p", 1)
			b.result(Result{Partition: "p", Kind: Held, Until: b.now().Add(wait)})
		},
		"rescan": func(b *fixture) {
			b.store.list("p")
			b.store.waits = store.Waits{"p": wait}
			b.reseed()
		},
		"watch query": func(b *fixture) {
			b.store.recent = map[string][]store.PartitionRef{"q/g": {{ID: idOf("p"), Name: "p"}}}
			b.store.waits = store.Waits{"p": wait}
			require.NoError(b.t, b.poll())
		},
		"write to a paused group": func(b *fixture) {
			b.store.paused = wait
			require.NoError(b.t, b.poll())
			b.Mark(tenant, "q", "p", 1)
		},
	} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			b := setup(t, config.Hotlist{})
			b.reseed()
			learn(b)
			b.Mark(tenant, "q", "p", 1)
			require.Equal(t, wait, b.due("p"), "a write changes nothing")
			b.check()
			b.pass(wait - WheelTick)
			require.Equal(t, wheel, b.stateOf("p"))
			b.waker.take()
			b.pass(WheelTick)
			require.Equal(t, ready, b.stateOf("p"))
			require.Equal(t, []string{"p"}, b.waker.take())
			b.check()
		})
	}
}

func TestAHaltedPartitionStaysParkedUntilItIsReleased(t *testing.T) {
	t.Parallel()
	for by, release := range map[string]func(b *fixture){
		"resume":                   func(b *fixture) { b.MarkGroup(tenant, "q", "p", "g") },
		"resume of the group":      func(b *fixture) { require.NoError(b.t, b.Repair(b.t.Context(), tenant, "q", "g")) },
		"rescan after a lost hint": func(b *fixture) { b.reseed() },
	} {
		t.Run(by, func(t *testing.T) {
			t.Parallel()
			b := setup(t, config.Hotlist{WindowBatch: 2})
			b.store.settings["q"] = queues.QueueSettings{WindowBuffer: 1}
			b.reseed()
			b.Hold(tenant, "q", "p", "g", -1)
			b.Mark(tenant, "q", "p", 5)
			require.Equal(t, HoldMax, b.due("p"), "a full window does not end a hold")
			b.store.list("p")
			release(b)
			require.Equal(t, ready, b.stateOf("p"))
			b.check()
		})
	}
}

func TestAHoldDuringACheckoutIsConfirmedByAnotherClaim(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.store.list("p")
	b.reseed()
	c := b.take(1)
	b.Hold(tenant, "q", "p", "g", 200*time.Millisecond)
	c.Return([]Result{{Partition: "p", Kind: Leased, Until: b.now().Add(time.Minute)}})
	require.Equal(t, ready, b.stateOf("p"), "the lease that the claim saw has ended")
}

func TestAResumeEndsThePauseOfTheRing(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.reseed()
	b.store.paused = time.Hour
	require.NoError(t, b.poll())
	b.MarkGroup(tenant, "q", "", "g")
	b.Mark(tenant, "q", "p", 1)
	require.Equal(t, ready, b.stateOf("p"))
}

func TestTheWatchQuerySparesTheSearchOfManyHeldPartitions(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.reseed()
	for i := range ManyHeld {
		require.False(t, b.SparesSearch(tenant, "q", "g"))
		b.Hold(tenant, "q", strconv.Itoa(i), "g", -1)
	}
	require.True(t, b.SparesSearch(tenant, "q", "g"))
	b.advance(2 * WatchTick)
	require.False(t, b.SparesSearch(tenant, "q", "g"), "the last watch query is too old")
	require.NoError(t, b.poll())
	require.True(t, b.SparesSearch(tenant, "q", "g"))
}
