package deliver_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/internal/store"
)

// everyRoute returns one pop of each kind, each waiting for ten seconds.
func everyRoute() map[string]deliver.Request {
	q := query(true, 10*time.Second)
	return map[string]deliver.Request{
		"wildcard": wildcard(q),
		"specific": {Tenant: tenant, Route: deliver.Specific, Queue: "q", Partition: "p", Query: q},
		"discover": {Tenant: tenant, Route: deliver.Discover, Query: q},
	}
}

func TestSuspendedPopsReturnEmptyWithoutAQuery(t *testing.T) {
	t.Parallel()
	for name, req := range everyRoute() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				b.svc.Maintenance = func() bool { return true }
				b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
				before := b.store.total()
				for _, wait := range []bool{true, false} {
					own := req
					own.Query.Wait = wait
					a := <-b.start(t.Context(), own)
					require.NoError(t, a.err)
					require.Nil(t, a.popped)
					require.Zero(t, a.took)
				}
				require.Equal(t, before, b.store.total())
				require.Zero(t, b.svc.Waiting())
			})
		})
	}
}

func TestWaitingPopsEndWhenTheyAreSuspended(t *testing.T) {
	t.Parallel()
	for name, req := range everyRoute() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				var suspended atomic.Bool
				b.svc.Maintenance = suspended.Load
				outs := []<-chan result{b.start(t.Context(), req), b.start(t.Context(), req)}
				time.Sleep(2 * time.Second)
				suspended.Store(true)
				b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
				b.svc.WakeAll()
				for _, out := range outs {
					a := <-out
					require.NoError(t, a.err)
					require.Nil(t, a.popped)
					require.Equal(t, 2*time.Second, a.took)
				}
				suspended.Store(false)
				b.list.Mark(tenant, "q", "p", 1)
				a := <-b.start(t.Context(), req)
				require.Len(t, a.popped.Messages(), 1, "and goes on afterwards")
			})
		})
	}
}

// A pop that lingers for minPopWaitTime ends too.
func TestLingeringPopEndsWhenItIsSuspended(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		var suspended atomic.Bool
		b.svc.Maintenance = suspended.Load
		b.store.minWait = 8000
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		out := b.start(t.Context(), wildcard(query(true, 10*time.Second)))
		time.Sleep(2 * time.Second)
		suspended.Store(true)
		b.svc.WakeAll()
		a := <-out
		require.NoError(t, a.err)
		require.Nil(t, a.popped)
		require.InDelta(t, 2, a.took.Seconds(), 0.3)
	})
}
