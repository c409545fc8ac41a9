package httpapi_test

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// Management calls pass admission control and release their slots.
func TestManagementCallsAreAdmitted(t *testing.T) {
	t.Parallel()
	var inside, most, admitted atomic.Int64
	var raising sync.Mutex // protects the update of the peak, so that a lower value cannot replace a higher one
	b := setup(t, func(d *parts) {
		d.admit = func(context.Context) (func(), error) {
			admitted.Add(1)
			raising.Lock()
			defer raising.Unlock()
			if n := inside.Add(1); n > most.Load() {
				most.Store(n)
			}
			return func() { inside.Add(-1) }, nil
		}
	})
	const calls = 12
	arrived, open := make(chan struct{}, calls), make(chan struct{})
	b.queues = func(string, string) (json.RawMessage, error) {
		arrived <- struct{}{}
		<-open
		return json.RawMessage(`{}`), nil
	}
	var work sync.WaitGroup
	for range calls {
		work.Go(func() { b.want(http.MethodGet, "/api/v1/resources/queues", "", http.StatusOK, `{}`) })
	}
	for range entry.ManagementSlots - 1 { // one is left to other routes
		<-arrived
	}
	require.Empty(t, arrived, "the others wait")
	close(open)
	work.Wait()
	require.EqualValues(t, calls, admitted.Load())
	require.EqualValues(t, entry.ManagementSlots-1, most.Load())
	require.Zero(t, inside.Load())
}

// The management routes never respond with 429.
func TestManagementCallWithoutASlotReturnsPoolError(t *testing.T) {
	t.Parallel()
	b := setup(t, func(d *parts) {
		d.admit = func(context.Context) (func(), error) { return nil, limits.ErrOverloaded }
	})
	for range 2 * entry.ManagementSlots { // a rejected call must release its slot
		b.want(http.MethodGet, "/api/v1/resources/queues", "", http.StatusServiceUnavailable,
			`{"error":"pool","detail":"the connections of this broker to the database are busy"}`)
	}
}
