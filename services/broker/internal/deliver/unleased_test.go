package deliver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/internal/store"
)

// leasedRing returns a ring whose only partition is leased up to offset 0, and ends at last.
func leasedRing(t *testing.T, last int64) *fixture {
	t.Helper()
	b := setup(t, config.Flow{})
	b.known(t)
	require.Nil(t, b.popOnce(t, 0), "the database confirms the empty ring")
	b.list.Mark(tenant, "q", "p", 1)
	b.store.lastOffset = last
	b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
	require.NotNil(t, b.popOnce(t, 0))
	return b
}

func (b *fixture) popOnce(t *testing.T, wait time.Duration) *deliver.Result {
	t.Helper()
	popped, err := b.svc.Pop(t.Context(), wildcard(query(wait > 0, wait)))
	require.NoError(t, err)
	return popped
}

func (f *fakeStore) leaseChecksSoFar() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leaseChecks
}

func TestTheNextPopFindsALeaseThatEndedWithoutAHint(t *testing.T) {
	t.Parallel()
	for name, wait := range map[string]time.Duration{"without wait": 0, "with wait": time.Minute} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := leasedRing(t, 1000)
				b.store.unleased = "p"
				began := time.Now()
				for range 20 {
					b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
					require.NotNil(t, b.popOnce(t, wait))
				}
				require.Zero(t, time.Since(began))
			})
		})
	}
}

func TestLeaseChecksAreRareWhileTheyFindNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := leasedRing(t, 0)
		require.Nil(t, b.popOnce(t, 0))
		require.Zero(t, b.store.leaseChecksSoFar(), "nothing is behind the lease")

		b.list.Mark(tenant, "q", "p", 1)
		for range 500 {
			require.Nil(t, b.popOnce(t, time.Millisecond))
		}
		require.InDelta(t, 24, b.store.leaseChecksSoFar(), 2, "four at once, and then one in 25 ms")
	})
}
