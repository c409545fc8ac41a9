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
		b.acked()
		require.Equal(t, []string{"freed"}, b.waker.take())
	}
	b.taken(9)
	b.acked()
	require.Empty(t, b.waker.take(), "the partition is drained")
	b.advance(time.Second)
}
