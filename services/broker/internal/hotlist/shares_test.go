package hotlist

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/queues"
)

func setupFair(t testing.TB, weights map[string]int) *fixture {
	b := setup(t, config.Hotlist{})
	b.store.fairness = queues.Fairness{Separator: "/", Weights: weights}
	b.reseed()
	return b
}

func (b *fixture) markMany(share string, n int) {
	for i := range n {
		b.Mark(tenant, "q", fmt.Sprint(share, "/", i), 1)
	}
}

// serve claims from the next partitions of the ring and acknowledges that. Each delivers what size returns, and keeps
// more messages if deep is set. It returns the messages by share.
func (b *fixture) serve(pops int, deep bool, size func(share string) int) map[string]int {
	got := map[string]int{}
	for range pops {
		c := b.take(1)
		partition := c.Partitions()[0]
		share, _, _ := strings.Cut(partition, "/")
		v := Result{Partition: partition, PartitionID: idOf(partition), Kind: Took, Count: size(share)}
		if deep {
			v.LastOffset = 1
		}
		c.Return([]Result{v})
		b.Promote(v.PartitionID, "g", CurrentLease)
		got[share] += v.Count
	}
	b.check()
	return got
}

func one(string) int { return 1 }

func TestANewShareDoesNotWaitBehindABacklog(t *testing.T) {
	t.Parallel()
	b := setupFair(t, nil)
	b.markMany("import", 5000)
	require.Equal(t, map[string]int{"import": 1000}, b.serve(1000, false, one))
	b.markMany("acme", 1000)
	require.Equal(t, 1, b.serve(3, false, one)["acme"])
	require.InDelta(t, 100, b.serve(200, false, one)["acme"], 1, "it has saved up nothing")
}

func TestSharesGetMessagesByTheirWeights(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		partitions int
		deep       bool
		size       func(string) int
	}{
		"many partitions":    {3000, false, one},
		"one partition each": {1, true, one},
		"unequal batches":    {5, true, func(share string) int { return map[string]int{"vip": 1, "bulk": 20}[share] }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupFair(t, map[string]int{"vip": 10})
			b.markMany("bulk", c.partitions)
			b.markMany("vip", c.partitions)
			got := b.serve(3000, c.deep, c.size)
			require.InEpsilon(t, 10, float64(got["vip"])/float64(got["bulk"]), 0.1)
		})
	}
}

func TestAStreamOfNewSharesDoesNotStarveABacklog(t *testing.T) {
	t.Parallel()
	b := setupFair(t, nil)
	b.markMany("import", 100)
	served := 0
	for i := range 200 {
		b.markMany(fmt.Sprint("new", i), 1)
		served += b.serve(1, false, one)["import"]
	}
	require.Greater(t, served, 10)
}

func TestCandidatesThatAClaimDoesNotReachKeepTheirTurn(t *testing.T) {
	t.Parallel()
	b := setupFair(t, map[string]int{"vip": 10})
	b.markMany("bulk", 2000)
	b.markMany("vip", 2000)
	got := map[string]int{}
	for range 1100 {
		c, _ := b.Checkout(tenant, "q", "g", 8, 8, nil)
		partition := c.Partitions()[0]
		got[partition[:3]]++
		c.Return([]Result{{Partition: partition, Kind: TookAutoAck, Count: 1}})
	}
	require.InDelta(t, 1000, got["vip"], 2)
}

func TestPartitionsWithoutTheSeparatorAreOneShare(t *testing.T) {
	t.Parallel()
	b := setupFair(t, nil)
	for _, partition := range []string{"a", "b", "c", "x/1", "x/2/3"} {
		b.Mark(tenant, "q", partition, 1)
	}
	require.Equal(t, []string{"a", "x/1", "b", "x/2/3", "c"}, b.drainAll())
	require.Empty(t, b.ringOf().set.shares.byName, "idle shares take no memory")
}

func TestChangedFairnessAppliesToWhatIsWaiting(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Hotlist{})
	b.reseed()
	b.markMany("a", 4)
	b.markMany("b", 2)
	inFlight := b.take(1)
	change := func(f queues.Fairness) {
		b.store.fairness = f
		b.Changed(tenant, "q")
		require.NoError(t, b.queueOf().refresh(t.Context()))
		b.check()
	}
	change(queues.Fairness{Separator: "/"})
	inFlight.Return([]Result{{Partition: "a/0", Kind: TookAutoAck, Count: 1}})
	require.Equal(t, map[string]int{"a": 1, "b": 1}, b.serve(2, false, one))
	change(queues.Fairness{})
	require.ElementsMatch(t, []string{"a/2", "a/3", "b/1"}, b.drainAll())
}

// Under a rate limit, a claim takes one message and returns its other candidates.
func TestSharesKeepTheirTurnsIfClaimsServeOnlyTheFirstCandidate(t *testing.T) {
	t.Parallel()
	for _, partitions := range []int{1, 10} {
		b := setupFair(t, map[string]int{"few": 3})
		b.markMany("many", 2000)
		b.markMany("few", partitions)
		got := map[string]int{}
		for range 400 {
			c := b.take(64)
			partition := c.Partitions()[0]
			c.Return([]Result{{Partition: partition, PartitionID: idOf(partition), Kind: Took, Count: 1, LastOffset: 1}})
			b.Promote(idOf(partition), "g", CurrentLease)
			share, _, _ := strings.Cut(partition, "/")
			got[share]++
		}
		require.InDelta(t, 300, got["few"], 3, partitions)
	}
}
