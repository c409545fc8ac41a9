package ackfusion_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/fusion/ackfusion"
)

// flight is how long the calls of these tests take.
const flight = 2 * time.Millisecond

// flies wants a call of some partitions after exactly so long, and hands all on that have riders.
func (b *bundle) flies(after time.Duration, partitions ...byte) {
	b.t.Helper()
	if after > 0 {
		time.Sleep(after - 1)
		require.True(b.t, b.idle(), "too early")
		time.Sleep(time.Nanosecond)
	}
	c := b.next()
	require.Equal(b.t, partitions, c.partitions())
	time.Sleep(flight)
	served := make([]store.PopServed, len(partitions))
	for i := range served {
		served[i].Segments = make([]store.PoppedSegment, 1)
	}
	c.answer(answer{served: [][]store.PopServed{served}})
}

func TestABurstOfAcksIsExpectedToBeLikeTheLastOne(t *testing.T) {
	on(t, ackfusion.Config{}, func(_ *testing.T, b *bundle) {
		burst := func(n byte) {
			time.Sleep(20 * time.Millisecond)
			for partition := range n {
				b.ack(row(partition))
			}
		}
		burst(3)
		b.flies(0, 0)
		b.flies(0, 1, 2)
		burst(3)
		b.flies(0, 0, 1, 2)
		burst(1)
		b.flies(flight, 0)
		for range 3 { // one consumer is left, however many partitions it has
			b.ack(row(0), row(1))
			b.flies(0, 0, 1)
		}
	})
}

func TestAFlightWaitsForThePopsOfThoseWhoWereAnswered(t *testing.T) {
	on(t, ackfusion.Config{}, func(_ *testing.T, b *bundle) {
		pops := &riders{partitions: []byte{1}, late: flight / 2}
		b.fuser.Riders = pops
		waits := func(waits ...time.Duration) {
			for _, wait := range waits {
				b.ack(row(1))
				b.flies(wait, 1)
			}
		}
		waits(0, flight/2, flight/2)
		pops.late = time.Hour
		waits(flight, 0, flight, 0, 0, flight)
	})
}

func TestAnAckStandsByForThePushBehindIt(t *testing.T) {
	on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
		bundled, never := make(chan struct{}), make(chan struct{})
		b.fuser.Riders = &riders{coming: map[byte]chan struct{}{1: bundled, 2: bundled, 3: never}}
		standing := []*request{b.ack(row(1)), b.ack(row(2)), b.ack(row(3))}
		b.ack(row(4))
		b.flies(0, 4)
		close(bundled)
		b.flies(0, 1, 2)
		b.flies(20*time.Millisecond-2*flight, 3)
		for _, r := range standing {
			require.Equal(t, committed(1), r.results)
		}
		b.ack(row(3), row(4))
		b.flies(0, 3, 4) // a request of several partitions stands by for none
	})
}

func TestRowsByHashesAreNotFolded(t *testing.T) {
	on(t, ackfusion.Config{}, func(_ *testing.T, b *bundle) {
		b.ack(row(0))
		b.ack(row(1))
		for i := range byte(2) {
			named := row(1)
			named.Hashes = [][16]byte{{i}}
			b.ack(named)
		}
		b.flies(0, 0)
		b.flies(0, 1, 1, 1)
	})
}
