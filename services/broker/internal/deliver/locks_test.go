package deliver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// missUntil makes searches return empty until end, for the reason that why returns.
func (f *fakeStore) missUntil(end time.Time, why func() store.PopMiss) {
	f.due, f.why = end, why
}

func TestAPopThatMeetsLocksRetriesUntilItsTimeout(t *testing.T) {
	t.Parallel()
	for _, request := range []func(wire.PopQuery) deliver.Request{specific, wildcard} {
		for lost, want := range map[time.Duration]error{4900 * time.Millisecond: nil, 5100 * time.Millisecond: deliver.ErrOverloaded} {
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
				b.store.missUntil(time.Now().Add(lost), func() store.PopMiss { return store.PopMiss{Contended: true} })
				popped, err := b.svc.Pop(t.Context(), request(query(false, 0)))
				require.ErrorIs(t, err, want)
				require.Equal(t, want == nil, popped != nil)
			})
		}
	}
}

func TestAWaitingPopRepeatsARegistrationThatFailed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		end := time.Now().Add(100 * time.Millisecond)
		b.store.missUntil(end, func() store.PopMiss { return store.PopMiss{Unregistered: true} })
		_, err := b.svc.Pop(t.Context(), wildcard(query(true, 500*time.Millisecond)))
		require.NoError(t, err)
		calls := b.store.callsOf("wildcard")
		require.WithinRange(t, calls[len(calls)-1].at, end, end.Add(50*time.Millisecond))
	})
}

func TestAPopWaitsForPartitionsThatOthersHaveCheckedOut(t *testing.T) {
	t.Parallel()
	for held, by := range map[time.Duration]string{200 * time.Millisecond: "list", 400 * time.Millisecond: "wildcard"} {
		synctest.Test(t, func(t *testing.T) {
			b := setup(t, config.Flow{})
			b.known(t)
			_, err := b.svc.Pop(t.Context(), wildcard(query(false, 0))) // from here on the empty ring is trusted
			require.NoError(t, err)
			b.known(t, "a")
			b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
			other, _ := b.list.Checkout(tenant, "q", "g", 1, 1, nil)
			defer time.AfterFunc(held, other.Abandon).Stop()
			popped, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
			require.NoError(t, err)
			require.NotNil(t, popped)
			require.Equal(t, 1, b.store.count(by))
		})
	}
}

func TestAParkedPopClaimsWhenItsMessageIsDue(t *testing.T) {
	t.Parallel()
	for _, route := range hubRoutes {
		synctest.Test(t, func(t *testing.T) {
			const window = 3250 * time.Millisecond
			b := setup(t, config.Flow{})
			b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
			due := time.Now().Add(window)
			b.store.hidden = true
			b.store.missUntil(due, func() store.PopMiss { return store.PopMiss{Due: time.Until(due)} })
			out := b.start(t.Context(), deliver.Request{Tenant: tenant, Route: route, Queue: "q", Partition: "a", Query: query(true, 10*time.Second)})
			time.Sleep(window - time.Millisecond)
			b.store.mu.Lock()
			b.store.hidden = false
			b.store.mu.Unlock()
			a := <-out
			require.NotNil(t, a.popped)
			require.Equal(t, window, a.took, route)
		})
	}
}
