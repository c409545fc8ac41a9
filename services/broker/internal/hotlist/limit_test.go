package hotlist

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestALimitedRingHasOneCheckoutAndWaitsForItsLimit(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(b *fixture){
		"time":        func(b *fixture) { b.advance(10 * time.Second) },
		"hand-back":   func(b *fixture) { b.MarkGroup(tenant, "q", "c", "g") },
		"watch query": func(b *fixture) { require.NoError(b.t, b.poll()) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, config.Hotlist{})
			b.reseed()
			for _, partition := range []string{"a", "b", "c"} {
				b.Mark(tenant, "q", partition, 1)
			}
			checkout := func() *Checkout {
				c, _ := b.Checkout(tenant, "q", "g", 1, 1, nil)
				return c
			}
			first := checkout()
			first.Limit(10*time.Second, false)
			first.Return(nil)
			require.Nil(t, checkout())
			require.Equal(t, Empty, b.Peek(tenant, "q", "g"))
			require.False(t, b.Unsettled(tenant, "q", "g"), "a pop that does not wait gets its answer")

			end(b)
			second := checkout()
			require.Equal(t, []string{"a"}, second.Partitions())
			require.Nil(t, checkout())
			require.True(t, b.Unsettled(tenant, "q", "g"))
			second.Return(nil) // the limit is gone
			require.NotNil(t, checkout())
			require.NotNil(t, checkout())
		})
	}
}

func TestAFullGroupWaitsUntilALeaseEnds(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.reseed()
	for _, partition := range []string{"a", "b"} {
		b.Mark(tenant, "q", partition, 1)
	}
	b.result(Result{Partition: "a", PartitionID: idOf("a"), Kind: Took, Count: 1})
	findFull := func(meanwhile func()) State {
		b.advance(time.Millisecond)
		c := b.take(1)
		meanwhile()
		c.Limit(time.Hour, true)
		c.Return(nil)
		return b.Peek(tenant, "q", "g")
	}
	ack := func() { b.Promote(idOf("a"), "g", CurrentLease) }
	require.Equal(t, Empty, findFull(func() {}))
	ack()
	require.Equal(t, Served, findFull(ack), "the claim may not have seen that ack")
	require.Equal(t, Empty, findFull(func() {}))
	b.advance(LeaseParkMax)
	require.Equal(t, Served, b.Peek(tenant, "q", "g"), "queen.ack sends no hint")
}

func TestAShareAtItsLimitLeavesTheTurnsWithAllItsPartitions(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(b *fixture){
		"ack":     func(b *fixture) { b.Promote(idOf("big/0"), "g", CurrentLease) },
		"failure": func(b *fixture) { b.Hold(tenant, "q", "big/0", "g", time.Hour) },
		"change":  func(b *fixture) { b.MarkGroup(tenant, "q", "", "g") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupFair(t, nil)
			b.markMany("big", 1000)
			b.result(Result{Partition: "big/0", PartitionID: idOf("big/0"), Kind: Took, Count: 1})
			b.ringOf().held.Add(1e6) // as beside many held shares, so that no stall of the test ends the hold
			b.result(Result{Partition: "big/1", Kind: ShareFull, Until: b.now().Add(time.Hour)})
			b.ringOf().held.Add(-1e6)
			b.markMany("small", 3)
			require.Equal(t, map[string]int{"small": 3}, b.serve(3, false, one))
			require.Zero(t, b.Ready(tenant, "q", "g"))

			end(b)
			b.check()
			require.Equal(t, []string{"big/1", "big/2"}, b.take(2).Partitions(), "they have kept their order")
		})
	}
}

func TestAnUnorderedLogIsReadyAgainAtAWriteOrWhenARangeIsDue(t *testing.T) {
	t.Parallel()
	b, name := setup(t, config.Hotlist{}), wire.StoredName("a", false)
	b.reseed()
	b.Mark(tenant, "q", name, 1000)
	b.result(Result{Partition: name, PartitionID: idOf(name), Kind: More, Count: 10})
	for _, wake := range []func(){
		func() { b.Mark(tenant, "q", name, 1) },
		func() { b.Hold(tenant, "q", name, "g", time.Hour) },
		func() { b.pass(5 * time.Second) },
	} {
		b.result(Result{Partition: name, PartitionID: idOf(name), Kind: Assigned, Count: 10, Until: b.now().Add(5 * time.Second)})
		b.Promote(idOf(name), "g", CurrentLease)
		require.Equal(t, wheel, b.stateOf(name), "an ack frees no message")
		wake()
		require.Equal(t, ready, b.stateOf(name))
		b.check()
	}
}
