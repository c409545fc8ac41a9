package hotlist

import (
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
)

func TestOnlyTheRingsOfChangedQueuesAreWatched(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	watches := func(changed bool) int {
		b.advance(WatchTick)
		b.Peek(tenant, "q", "g")
		before := len(b.store.watches)
		require.NoError(t, b.Watch(t.Context(), func(uuid.UUID, string) bool { return changed }, true))
		return len(b.store.watches) - before
	}
	require.Equal(t, 1, watches(false), "once after a rescan")
	for range 5 {
		require.Zero(t, watches(false))
	}
	require.Equal(t, 1, watches(true))
	require.Equal(t, WatchSpan, b.store.watches[1], "it has missed no poll")
}

func TestTheRescansOfQuietRingsShareStatements(t *testing.T) {
	t.Parallel()
	live(t, config.Hotlist{}, func(t *testing.T, b *fixture) {
		const rings = 1000
		for i := range rings {
			require.NoError(t, b.Reseed(t.Context(), tenant, strconv.Itoa(i), "g"))
		}
		b.store.list("unannounced")
		b.store.mu.Lock()
		b.store.pages = 0
		b.store.mu.Unlock()
		for range 2 * rescanEvery / time.Second {
			for i := range rings {
				require.Equal(t, Empty, b.Peek(tenant, strconv.Itoa(i), "g"))
			}
			b.Peek(tenant, "q", "g")
			time.Sleep(time.Second)
		}
		require.Equal(t, ready, b.stateOf("unannounced"))
		b.store.mu.Lock()
		defer b.store.mu.Unlock()
		require.Less(t, b.store.pages+b.store.shared, 30)
	})
}
