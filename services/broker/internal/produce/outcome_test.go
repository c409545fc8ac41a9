package produce_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestLostResponses(t *testing.T) {
	t.Parallel()
	t.Run("committed before the response was lost", func(t *testing.T) {
		t.Parallel()
		b := setup(t, config.Engine{})
		b.push(t, item("q", "a", "old", "1"))
		b.store.calls = nil
		b.store.fail = loseFirst
		rs := b.push(t, item("q", "a", "", "1"), item("q", "a", "x", "2"), item("q", "b", "", "3"), item("q", "a", "x", "4"))
		require.Equal(t, []string{"queued", "queued", "queued", "duplicate"}, statuses(rs))
		require.Len(t, b.stored(t, "q", "a"), 3)
		require.Len(t, b.stored(t, "q", "b"), 1)
		require.Equal(t, rs[1].MessageID, b.stored(t, "q", "a")[2].MessageID)
		require.Contains(t, b.woken, partitionName{"q", "b"})
	})
	t.Run("nothing had been committed", func(t *testing.T) {
		t.Parallel()
		b := setup(t, config.Engine{})
		b.store.fail = failFirst(errLost)
		rs := b.push(t, item("q", "a", "", "1"))
		require.Equal(t, []string{"queued"}, statuses(rs))
		require.Len(t, b.stored(t, "q", "a"), 1)
	})
	t.Run("the lost attempt is revoked before the search", func(t *testing.T) {
		t.Parallel()
		b := setup(t, config.Engine{})
		b.store.fail = failFirst(errLost)
		b.push(t, item("q", "a", "", "1"))
		require.Len(t, b.store.revoked, 1)
		require.Equal(t, b.store.calls[0][0].Fences, b.store.revoked)
		require.NotEqual(t, b.store.calls[1][0].Fences, b.store.revoked)
	})
	t.Run("the search is repeated if its response is lost too", func(t *testing.T) {
		t.Parallel()
		b := setup(t, config.Engine{})
		b.store.fail, b.store.findErrs = loseFirst, []error{errLost}
		rs := b.push(t, item("q", "a", "x", "1"))
		require.Equal(t, []string{"queued"}, statuses(rs))
		require.Len(t, b.stored(t, "q", "a"), 1)
	})
	t.Run("it is not sent again if the search fails", func(t *testing.T) {
		t.Parallel()
		b := setup(t, config.Engine{})
		b.store.fail, b.store.findErrs = loseFirst, []error{errRejected}
		rs, err := b.svc.Push(t.Context(), tenant, "", []wire.PushItem{item("q", "a", "", "1")})
		require.ErrorIs(t, err, produce.ErrUnavailable)
		require.Contains(t, rs[0].Detail, "may have committed")
		require.Len(t, b.store.calls, 1)
	})
}

func TestAbortsAreRetriedUntilTheDeadline(t *testing.T) {
	t.Parallel()
	for name, err := range map[string]error{"transient": errAborted, "retry later": errUndefined} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Engine{})
				b.store.fail = func(int, []store.PushSegment) (bool, error) { return false, err }
				start := time.Now()
				rs, failure := b.svc.Push(t.Context(), tenant, "", []wire.PushItem{item("q", "a", "", "1"), item("q", "a", "x", "1"), item("q", "a", "x", "1")})
				require.ErrorIs(t, failure, produce.ErrUnavailable)
				require.Equal(t, []string{"failed", "failed", "failed"}, statuses(rs))
				require.NotEmpty(t, rs[2].Detail, "a repeated id shares the cause")
				require.InDelta(t, brokertest.Defaults(config.Engine{}).PushDeadline, time.Since(start), 1.1*float64(dbcall.LastPause))
				require.Greater(t, len(b.store.calls), 20)
				require.NotContains(t, rs[0].Error, "SQLSTATE")
				require.Empty(t, b.woken)
			})
		})
	}
}

func TestRejectedBundleFailsOnlyTheOffendingPartition(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	b.store.fail = func(_ int, segments []store.PushSegment) (bool, error) {
		if slices.ContainsFunc(segments, func(s store.PushSegment) bool { return s.Partition == "bad" }) {
			return false, errRejected
		}
		return true, nil
	}
	rs := b.push(t, item("q", "a", "", "1"), item("q", "bad", "", "2"), item("q", "b", "", "3"), item("q", "a", "", "4"))
	require.Equal(t, []string{"queued", "failed", "queued", "queued"}, statuses(rs))
	require.Equal(t, "QMULTI resolved 1 of 2", rs[1].Error)
	require.Len(t, b.store.calls, 5, "all; a; bad and b; bad; b")
}

func TestMalformedResultsFailTheirItems(t *testing.T) {
	t.Parallel()
	for name, results := range map[string][]store.PushVerdict{
		"none":                     nil,
		"duplicate without a list": {{Status: store.PushDuplicate}},
		"duplicate out of range":   {{Status: store.PushDuplicate, Dups: []store.Dup{{Index: 7}, {Index: -1}}}},
		"an unknown status":        {{Status: "maybe"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupWith(t, config.Engine{}, noop.Meter{}, scripted{newFake(), results}, time.Minute)
			rs := b.push(t, item("q", "a", "", "1"))
			require.Equal(t, []string{"failed"}, statuses(rs))
			require.NotEmpty(t, rs[0].Error)
		})
	}
}

type scripted struct {
	*fakeStore
	results []store.PushVerdict
}

func (s scripted) PushBundle(context.Context, []store.PushSegment, store.LockWait) ([]store.PushVerdict, error) {
	return s.results, nil
}

// Many requests race while the store fails at random. Every message reported as queued must be
// stored exactly once, and no other message may be stored.
func TestEveryQueuedMessageIsStoredExactlyOnce(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	var mu sync.Mutex
	rng := rand.New(rand.NewPCG(3, 4))
	b.store.fail = func(int, []store.PushSegment) (bool, error) {
		mu.Lock()
		defer mu.Unlock()
		switch rng.IntN(6) {
		case 0:
			return false, errAborted
		case 1:
			return false, errLost
		case 2:
			return true, errLost
		}
		return true, nil
	}
	want := make(map[uuid.UUID]bool)
	var wg sync.WaitGroup
	for w := range 2 {
		wg.Go(func() {
			for n := range longtest.Pick(14, 40) {
				items := make([]wire.PushItem, 0, 7)
				for k := range 1 + n%7 {
					id := ""
					if k%2 == 0 {
						id = fmt.Sprint(n % 11)
					}
					items = append(items, item("q", fmt.Sprint("p", (w+k)%3), id, "1"))
				}
				rs, err := b.svc.Push(context.Background(), tenant, "", items)
				if err != nil && !errors.Is(err, produce.ErrOverloaded) {
					t.Error(err)
				}
				mu.Lock()
				for _, r := range rs {
					if r.Status == wire.StatusQueued {
						want[r.MessageID] = true
					}
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	got := make(map[uuid.UUID]bool)
	for name := range b.store.partitions {
		ids := make(map[string]bool)
		for _, f := range b.stored(t, name.queue, name.partition) {
			require.False(t, got[f.MessageID], "stored twice")
			require.False(t, ids[f.TransactionID], "transaction id stored twice")
			got[f.MessageID], ids[f.TransactionID] = true, true
		}
	}
	require.Equal(t, want, got)
}
