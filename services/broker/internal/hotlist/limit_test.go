package hotlist

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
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
			first.Limit(10 * time.Second, false)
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
