package hotlist

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReleasedPartitionWakesItsGroupImmediately(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	b.push(1)
	b.taken(8)
	b.waker.take()
	b.acked()
	require.Equal(t, []string{"freed"}, b.waker.take())
	for range 3 { // no tick runs between these releases
		b.taken(8)
		b.waker.take()
		b.acked()
		require.Equal(t, []string{"freed"}, b.waker.take())
	}
	b.taken(9)
	b.waker.take()
	b.acked()
	require.Empty(t, b.waker.take(), "the partition is drained")
	b.advance(time.Second)
}

func TestOnlyTheHintOfItsOwnLeaseMakesAPartitionIdle(t *testing.T) {
	t.Parallel()
	for ended, want := range map[string]state{"second": idle, "first": wheel, "": wheel} {
		b := setupQueue(t, plain)
		b.push(1)
		c, _ := b.Checkout(tenant, "q", "g", 1, 1, nil)
		c.Return([]Result{{Partition: "p", PartitionID: idOf("p"), Kind: Took, Lease: TagOf("second")}})
		b.Promote(idOf("p"), "g", TagOf(ended))
		require.Equal(t, want, b.stateOf("p"), "lease %q", ended)
	}
}
