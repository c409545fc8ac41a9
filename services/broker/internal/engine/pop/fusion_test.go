package pop_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
)

func TestPopsOfOnePartitionShareACall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupFused(t, pop.Config{})
		b.known(t, "a", "b", "c")
		var outs []<-chan result
		for _, partition := range []string{"a", "b", "c"} {
			b.store.add([]store.Popped{b.claimOf(t, partition, 0, "1")})
		}
		releases := b.exhaust(t) // so that all wait for a slot
		q := query(true, time.Second)
		q.Batch = 1 // a batch of 1 does not read the queue's options
		for range 3 {
			outs = append(outs, b.start(t.Context(), wildcard(q)))
		}
		synctest.Wait()
		for _, release := range releases {
			release()
		}
		got := map[string]bool{}
		leases := map[string]bool{}
		for _, out := range outs {
			a := <-out
			require.NoError(t, a.err)
			r := a.popped
			got[r.Partition], leases[r.LeaseID] = true, true
		}
		require.Len(t, got, 3)
		require.Len(t, leases, 3, "each has a lease of its own")
		require.Len(t, b.store.multis, 1)
		require.Zero(t, b.store.count("list"))
		require.Zero(t, b.ready())
	})
}

func TestAPartitionMissedByASharedClaimIsClaimedAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupFused(t, pop.Config{})
		b.known(t, "a")
		b.store.states = map[string]store.CandidateState{"a": {Partition: "a", State: store.StateEmpty}}
		popped, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
		require.NoError(t, err)
		require.Nil(t, popped)
		require.Equal(t, 1, b.store.count("multi"))
		require.Equal(t, [][]string{{"a"}}, b.store.listed)
		require.Zero(t, b.ready())
	})
}

func TestPopsOfSeveralPartitionsGoAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupFused(t, pop.Config{})
		b.known(t, "a", "b")
		b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
		q := query(false, 0)
		q.Partitions = 2
		popped, err := b.svc.Pop(t.Context(), wildcard(q))
		require.NoError(t, err)
		require.NotNil(t, popped)
		require.Zero(t, b.store.count("multi"))
		require.Equal(t, 1, b.store.count("list"))
	})
}

func TestAFailedSharedClaimGivesThePartitionBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupFused(t, pop.Config{})
		b.known(t, "a")
		b.store.errs = []error{errTimeout}
		_, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
		require.ErrorIs(t, err, pop.ErrFailed)
		require.Equal(t, 1, b.ready())
	})
}
