package hotlist

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/store"
)

func TestCursorMoveTriggersOneRepair(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	for _, c := range []struct {
		moved     time.Time
		rescanned bool
	}{{time.Time{}, false}, {time.Unix(1, 0), true}, {time.Unix(1, 0), false}, {time.Unix(2, 0), true}, {time.Time{}, false}} {
		b.reseed()
		b.store.moved = c.moved
		require.NoError(t, b.poll())
		require.Equal(t, c.rescanned, b.ringOf().rescan.moved, c.moved)
	}
}

func TestRingIsDroppedWhenItsGroupIsRecreated(t *testing.T) {
	t.Parallel()
	for age, kept := range map[time.Duration]bool{time.Second: true, time.Second - 1: false, -time.Hour: true} {
		b := setup(t, config.Hotlist{})
		b.reseed()
		b.advance(time.Second)
		b.store.age = age
		require.NoError(t, b.poll())
		require.Equal(t, kept, b.ringOf() != nil, age)
	}
}

func TestTheWatchQueryGetsTheRecentPushesOfThisBroker(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.Stored(store.KnownPush{LastOffset: 1})
	b.advance(WatchSpan)
	b.Stored(store.KnownPush{LastOffset: 2})
	b.advance(1)
	b.reseed()
	require.NoError(t, b.poll())
	require.Equal(t, []store.KnownPush{{LastOffset: 2}}, b.store.known)

	for i := range knownMax {
		b.Stored(store.KnownPush{LastOffset: int64(3 + i)})
	}
	require.NoError(t, b.poll())
	require.Len(t, b.store.known, knownMax)
	require.EqualValues(t, 3, b.store.known[0].LastOffset)
}
