package hotlist

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// releasedByPeer leases all messages of a partition and then applies a peer's release hint.
func (b *fixture) releasedByPeer(partition string) {
	b.Mark(tenant, "q", partition, 1)
	id := idOf(partition)
	c, _ := b.Checkout(tenant, "q", "g", 1, 1)
	c.Return([]Result{{Partition: partition, PartitionID: id, Kind: Took}})
	b.Promote(id, "g", true)
}

func TestStaleReleaseHintIsRevalidated(t *testing.T) {
	t.Parallel()
	others := func(n int) func(*fixture) {
		return func(b *fixture) {
			for i := range n {
				b.releasedByPeer(fmt.Sprint(i))
			}
		}
	}
	for name, c := range map[string]struct {
		meanwhile func(*fixture)
		rescanned bool
	}{
		"alone":                     {others(0), false},
		"at the revalidation limit": {others(revalidateMax - 1), false},
		"above the limit":           {others(revalidateMax), true},
		"its number is reassigned":  {func(b *fixture) { others(collectMin)(b); b.queueOf().collect(); others(collectMin + 1)(b) }, true},
		"the watch fails": {func(b *fixture) {
			b.store.err = errDown
			require.Error(b.t, b.Poll(b.t.Context()))
			b.store.err = nil
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, Config{})
			b.reseed()
			b.store.list("p") // the partition still has pending messages
			b.releasedByPeer("p")
			c.meanwhile(b)
			require.False(t, b.ringOf().busy(), "the hints made all partitions idle")
			require.NoError(t, b.Poll(t.Context()))
			require.Equal(t, c.rescanned, b.ringOf().rescan.requested)
			require.Equal(t, !c.rescanned, b.stateOf("p") == ready)
			require.Empty(t, b.ringOf().takeUnverified(), "a partition is revalidated once")
		})
	}
}

func TestCursorMoveTriggersOneRepair(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	for _, c := range []struct {
		moved     time.Time
		rescanned bool
	}{{time.Time{}, false}, {time.Unix(1, 0), true}, {time.Unix(1, 0), false}, {time.Unix(2, 0), true}, {time.Time{}, false}} {
		b.reseed()
		b.store.moved = c.moved
		require.NoError(t, b.Poll(t.Context()))
		require.Equal(t, c.rescanned, b.ringOf().rescan.moved, c.moved)
	}
}

func TestRingIsDroppedWhenItsGroupIsRecreated(t *testing.T) {
	t.Parallel()
	for age, kept := range map[time.Duration]bool{time.Second: true, time.Second - 1: false, -time.Hour: true} {
		b := setup(t, Config{})
		b.reseed()
		b.advance(time.Second)
		b.store.age = age
		require.NoError(t, b.Poll(t.Context()))
		require.Equal(t, kept, b.ringOf() != nil, age)
	}
}
