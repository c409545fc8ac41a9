package settle_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

func (f *fakeStore) AckShared(ctx context.Context, acks []store.AckItems, wait time.Duration) (out []store.AckReport, err error) {
	f.shared = append(f.shared, len(acks))
	out = make([]store.AckReport, len(acks))
	for i := 0; i < len(acks) && err == nil; i++ {
		out[i], err = f.AckItems(ctx, acks[i], wait)
	}
	return out, err
}

func (*fakeStore) AckLate(context.Context, store.CursorKey, string, [][16]byte, []int64, time.Duration) (store.LateFailures, error) {
	return store.LateFailures{}, nil
}

// withSharing runs a test with a service that shares transactions, and failed acks for some partitions.
func withSharing(t *testing.T, partitions, each int, test func(t *testing.T, b *bundle, items []wire.AckItem)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := build(t)
		var items []wire.AckItem
		for range partitions {
			id := uuid.New()
			b.store.outcomes[id] = store.AckOutcome{OK: true, Released: true}
			for range each {
				items = append(items, item("a", id, wire.AckFailed, "w"))
			}
		}
		test(t, b, items)
		time.Sleep(time.Second) // let a batch that waits for a slot end
	})
}

func TestLimitsOfASharedTransaction(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		partitions, each int
		want             []int
	}{{256, 1, []int{256}}, {258, 1, []int{256, 2}}, {2, 5000, []int{2}}, {2, 5001, nil}, {1, 10_001, nil}} {
		withSharing(t, c.partitions, c.each, func(t *testing.T, b *bundle, items []wire.AckItem) {
			t.Helper()
			require.True(t, done(b.ack(t, items...)))
			require.Equal(t, c.want, b.store.shared)
		})
	}
}

func TestConcurrentFailuresShareATransaction(t *testing.T) {
	t.Parallel()
	withSharing(t, 50, 1, func(t *testing.T, b *bundle, items []wire.AckItem) {
		t.Helper()
		first := make(chan struct{})
		b.store.onCall = func() { <-first }
		var wg sync.WaitGroup
		for _, it := range append(items, items[1:3]...) {
			wg.Go(func() {
				if rs, err := b.svc.Ack(t.Context(), tenant, wire.AckRequest{Items: []wire.AckItem{it}}); err != nil || !done(rs) {
					t.Error(rs, err)
				}
			})
			synctest.Wait()
		}
		close(first)
		wg.Wait()
		require.Equal(t, []int{49, 2}, b.store.shared, "a cursor occurs once in a transaction")
	})
}

func TestASharedTransactionIsRepeatedOnlyIfItChangedNothing(t *testing.T) {
	t.Parallel()
	withSharing(t, 3, 1, func(t *testing.T, b *bundle, items []wire.AckItem) {
		t.Helper()
		id := uuid.MustParse(items[0].PartitionID)
		b.store.errs[id] = []error{&pgconn.PgError{Code: "40P01"}}
		require.True(t, done(b.ack(t, items...)))
		require.Equal(t, []int{3, 3}, b.store.shared)

		b.store.errs[id] = []error{context.DeadlineExceeded}
		for _, r := range b.ack(t, items...) {
			require.Contains(t, r.Detail, "may have committed")
		}
		require.Len(t, b.store.shared, 3)
	})
}

func TestOverloadRejectsSharedAcksAsAWhole(t *testing.T) {
	t.Parallel()
	withSharing(t, 300, 1, func(t *testing.T, b *bundle, items []wire.AckItem) {
		t.Helper()
		b.fill(t)
		_, err := b.svc.Ack(t.Context(), tenant, wire.AckRequest{Items: items})
		require.ErrorIs(t, err, settle.ErrOverloaded)
		require.Empty(t, b.store.calls)
	})
}
