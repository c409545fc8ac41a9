package deliver_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

func autopilotQuery() wire.PopQuery {
	q := query(false, 0)
	q.Autopilot, q.LeaseSeconds = true, 60
	return q
}

// chosenFor serves a pop with n messages of one partition, at offsets from 100, and returns the limits
// that it reports.
func (b *fixture) chosenFor(t *testing.T, q wire.PopQuery, n int) wire.PopAutopilot {
	t.Helper()
	b.list.MarkGroup(tenant, "q", "a", "g")
	b.store.add([]store.Popped{b.claimOf(t, "a", 0, slices.Repeat([]string{"1"}, n)...)})
	popped, err := b.svc.Pop(t.Context(), wildcard(q))
	require.NoError(t, err)
	return popped.Autopilot
}

// after lets time pass and then changes what the database reports.
func (b *fixture) after(d time.Duration, change func(*fakeStore)) {
	time.Sleep(d)
	synctest.Wait()
	b.store.mu.Lock()
	defer b.store.mu.Unlock()
	change(b.store)
}

func TestAutopilotFitsTheBatchToHalfALease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		messages int
		at       time.Duration
		change   func(*fakeStore)
		want     int
	}{
		"fast":                {100, time.Second, func(f *fakeStore) { f.committed = 199 }, 100},
		"fast with one":       {1, 10 * time.Millisecond, func(f *fakeStore) { f.committed = 100 }, 100},
		"2 s for one":         {1, 2 * time.Second, func(f *fakeStore) { f.committed = 100 }, 12}, // seen at 2.4 s
		"acknowledges a part": {100, 20 * time.Second, func(f *fakeStore) { f.committed = 119 }, 20},
		"no progress":         {100, 0, func(*fakeStore) {}, 1},
		"fails its batch":     {100, time.Second, func(f *fakeStore) { f.released = true }, 100},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				b.known(t)
				require.Equal(t, 100, b.chosenFor(t, autopilotQuery(), c.messages).Batch)
				b.after(c.at, c.change)
				b.after(31*time.Second, func(*fakeStore) {})
				require.Equal(t, c.want, b.chosenFor(t, autopilotQuery(), 1).Batch)

				given := autopilotQuery()
				given.Batch, given.BatchGiven = 70, true
				require.Equal(t, 70, b.chosenFor(t, given, 1).Batch)
			})
		})
	}
}

func TestAutopilotRestoresTheBatchAfterACrash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t)
		b.chosenFor(t, autopilotQuery(), 100)
		b.after(time.Minute, func(f *fakeStore) { f.committed = 100 })
		require.Equal(t, 1, b.chosenFor(t, autopilotQuery(), 1).Batch)
		b.after(200*time.Millisecond, func(f *fakeStore) { f.cursorChecks = 0 })
		for range 20 {
			require.Equal(t, 100, b.chosenFor(t, autopilotQuery(), 1).Batch)
			b.after(time.Second, func(f *fakeStore) { require.Zero(t, f.cursorChecks, "a fast group is sampled once in half a lease") })
		}
	})
}

// Of 40 partitions, 39 are the candidates of a running claim. They count, because its pop does too.
func TestAutopilotSharesThePartitionsAmongEightPops(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.known(t)
		for i := range 39 {
			b.list.MarkGroup(tenant, "q", fmt.Sprint(i), "g")
		}
		theirs, _ := b.list.Checkout(tenant, "q", "g", 39, 100, nil)
		defer theirs.Abandon()
		q := autopilotQuery()
		q.Wait, q.Timeout = true, time.Minute
		results := make(chan *deliver.Result, 8)
		for range 8 {
			_, parked, err := b.svc.Begin(t.Context(), wildcard(q))
			require.NoError(t, err)
			parked.OnResult(func(popped *deliver.Result, _ error) { results <- popped })
			defer parked.Cancel()
		}
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		b.list.MarkGroup(tenant, "q", "a", "g")
		require.Equal(t, 5, (<-results).Autopilot.Partitions)
	})
}
