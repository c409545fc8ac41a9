package hotlist

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// dismissed leases all of a partition and hears that a lease of it has ended.
func (b *bench) dismissed(partition string) {
	b.t.Helper()
	b.Mark(tenant, "q", partition, 1)
	b.result(Result{Partition: partition, PartitionID: idOf(partition), Kind: Took})
	b.Promote(idOf(partition), "g", true)
	require.Equal(b.t, idle, b.stateOf(partition))
}

func TestRule11ALateReleaseStrandsNoPartition(t *testing.T) {
	t.Parallel()
	others := func(n int) func(*bench) {
		return func(b *bench) {
			for i := range n {
				b.dismissed(fmt.Sprint(i))
			}
		}
	}
	for name, c := range map[string]struct {
		meanwhile func(*bench)
		walked    bool
	}{
		"alone":                 {others(0), false},
		"as many as are named":  {others(doubtsMax - 1), false},
		"one more":              {others(doubtsMax), true},
		"its number is retaken": {func(b *bench) { others(collectMin)(b); b.queueOf().collect(); others(collectMin + 1)(b) }, true},
		"the watch fails": {func(b *bench) {
			b.store.err = errDown
			require.Error(b.t, b.Look(b.t.Context()))
			b.store.err = nil
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, Config{})
			b.reseed()
			b.store.list("p") // its lease goes on
			b.dismissed("p")
			c.meanwhile(b)
			require.NoError(t, b.Look(t.Context()))
			require.Equal(t, c.walked, b.ringOf().walk.owed)
			require.Equal(t, !c.walked, b.stateOf("p") == ready)
			require.Empty(t, b.ringOf().takeDoubts(), "asked for once")
		})
	}
}

func TestRule11AMoveOfCursorsIsWalkedForOnce(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	for _, c := range []struct {
		moved  time.Time
		walked bool
	}{{time.Time{}, false}, {time.Unix(1, 0), true}, {time.Unix(1, 0), false}, {time.Unix(2, 0), true}, {time.Time{}, false}} {
		b.reseed()
		b.store.moved = c.moved
		require.NoError(t, b.Look(t.Context()))
		require.Equal(t, c.walked, b.ringOf().walk.moved, c.moved)
	}
}

func TestRule11ARingGoesWithTheRecordItWasMadeFor(t *testing.T) {
	t.Parallel()
	for age, kept := range map[time.Duration]bool{time.Second: true, time.Second - 1: false, -time.Hour: true} {
		b := setup(t, Config{})
		b.reseed()
		b.advance(time.Second)
		b.store.age = age
		require.NoError(t, b.Look(t.Context()))
		require.Equal(t, kept, b.ringOf() != nil, age)
	}
}
