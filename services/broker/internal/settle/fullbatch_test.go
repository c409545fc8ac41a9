package settle_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// delivered records a batch of ids in the registry.
func (b *bundle) delivered(partition uuid.UUID, worker string, end int64, ids ...string) {
	var hashes []byte
	for _, id := range ids {
		h := segment.Hash(id)
		hashes = append(hashes, h[:]...)
	}
	b.registry.Delivered(partition, "g", worker, end, hashes, time.Minute)
	held, _ := b.registry.Partitions(worker)
	b.registry.Keep(worker, append(held, settle.LeasedPartition{Partition: partition, Group: "g"}), time.Minute)
}

func (b *bundle) known(partition uuid.UUID, worker string, ids ...string) bool {
	hashes := make([][16]byte, len(ids))
	for i, id := range ids {
		hashes[i] = segment.Hash(id)
	}
	_, ok := b.registry.Match(partition, "g", worker, hashes)
	return ok
}

func done(results []wire.AckResult) bool {
	for _, r := range results {
		if !r.Success || !r.LeaseReleased || r.Noop || r.DLQ || r.Error != "" {
			return false
		}
	}
	return true
}

func TestFullBatchIsOneCursorUpdate(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.delivered(pid1, "w", 7, "a", "b")
	b.delivered(pid2, "w", 9, "c")
	rs := b.ack(t, item("b", pid1, wire.AckCompleted, "w"), item("c", pid2, wire.AckCompleted, "w"), item("a", pid1, wire.AckCompleted, "w"))
	require.True(t, done(rs))
	require.Empty(t, b.store.calls)
	require.Equal(t, [][]store.AckRow{{
		{PartitionID: pid1, Group: "g", Worker: "w", End: 7, Count: 2},
		{PartitionID: pid2, Group: "g", Worker: "w", End: 9, Count: 1},
	}}, b.store.full)
	require.Equal(t, []ended{{tenant, pid1, "g", true}, {tenant, pid2, "g", true}}, b.ended)
	_, ok := b.registry.Partitions("w")
	require.False(t, ok)
}

func TestPartialBatchIsAckedByHash(t *testing.T) {
	t.Parallel()
	for name, items := range map[string][]wire.AckItem{
		"partial batch":            {item("a", pid1, wire.AckCompleted, "w")},
		"a negative status":        {item("a", pid1, wire.AckCompleted, "w"), item("b", pid1, wire.AckFailed, "w")},
		"a repeated id":            {item("a", pid1, wire.AckCompleted, "w"), item("b", pid1, wire.AckCompleted, "w"), item("a", pid1, wire.AckCompleted, "w")},
		"no lease":                 {item("a", pid1, wire.AckCompleted, ""), item("b", pid1, wire.AckCompleted, "")},
		"two leases on one cursor": {item("a", pid1, wire.AckCompleted, "w"), item("b", pid1, wire.AckCompleted, "w"), item("a", pid1, wire.AckCompleted, "")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.delivered(pid1, "w", 7, "a", "b")
			b.ack(t, items...)
			require.Empty(t, b.store.full)
			require.False(t, b.known(pid1, "w", "a", "b"), "the cursor may have moved")
		})
	}
}

func TestAckWithAnotherLeaseKeepsTheRegistryEntry(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.delivered(pid1, "w", 7, "a", "b")
	b.store.rejected = pid1
	b.ack(t, item("a", pid1, wire.AckCompleted, "x"), item("b", pid1, wire.AckCompleted, "x"))
	require.Len(t, b.store.calls, 1, "a rejected batch is retried by hash")
	b.ack(t, item("c", pid1, wire.AckCompleted, "x"), item("d", pid1, wire.AckCompleted, "x"))
	require.Len(t, b.store.full, 1, "the next ack of that lease goes straight to the hash path")
	require.True(t, b.known(pid1, "w", "a", "b"))
}

func TestForeignBatchIsSentWithItsHashes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	one, two := item("a", pid1, wire.AckCompleted, "w"), item("b", pid1, wire.AckCompleted, "w")
	require.True(t, done(b.ack(t, one, two)))
	require.Empty(t, b.store.calls)
	require.Equal(t, []ended{{tenant, pid1, "g", true}}, b.ended)
	b.ack(t, one)
	require.Equal(t, [][]store.AckRow{
		{{PartitionID: pid1, Group: "g", Worker: "w", Count: 2, Hashes: [][16]byte{segment.Hash("a"), segment.Hash("b")}}},
	}, b.store.full, "a single message is not treated as a full batch")

	for committed, want := range []bool{false, true} {
		b.store.fullErr = []error{context.DeadlineExceeded}
		b.store.outcomes[pid1], b.store.committed = store.AckOutcome{Code: wire.CodeLeaseLost, Error: "invalid or expired lease"}, int64(committed)
		for _, r := range b.ack(t, one, two) {
			require.Equal(t, want, r.Success, "the cursor resolves a lost response")
		}
	}
}

func TestForeignBatchOfManyPartitionsIsAFullBatch(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.True(t, done(b.ack(t, item("a", pid1, wire.AckCompleted, "w"), item("b", pid2, wire.AckCompleted, "w"))))
	require.Empty(t, b.store.calls)
	require.Equal(t, []store.AckRow{
		{PartitionID: pid1, Group: "g", Worker: "w", Count: 1, Hashes: [][16]byte{segment.Hash("a")}},
		{PartitionID: pid2, Group: "g", Worker: "w", Count: 1, Hashes: [][16]byte{segment.Hash("b")}},
	}, slices.Concat(b.store.full...))
}

func TestFullBatchMayIncludeOffsets(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lease   string
		offsets []int64 // offsets of the items a and b
		full    bool
	}{
		"known here":        {"w", []int64{6, 7}, true},
		"swapped":           {"w", []int64{7, 6}, false},
		"of another batch":  {"w", []int64{8, 9}, false},
		"one of them twice": {"w", []int64{7, 7}, false},
		"of another broker": {"x", []int64{6, 7}, true},
		"with a gap":        {"x", []int64{5, 7}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.delivered(pid1, "w", 7, "a", "b")
			items := []wire.AckItem{item("a", pid1, wire.AckCompleted, c.lease), item("b", pid1, wire.AckCompleted, c.lease)}
			for i := range items {
				items[i].Offset, items[i].HasOffset = c.offsets[i], true
			}
			b.ack(t, items...)
			if !c.full {
				require.Empty(t, b.store.full)
				return
			}
			require.Empty(t, b.store.calls)
			require.EqualValues(t, 7, b.store.full[0][0].End)
		})
	}
}

func TestRejectedBatchIsRetriedByHash(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.delivered(pid1, "w", 7, "a")
	b.delivered(pid2, "w", 7, "b")
	b.store.rejected = pid1
	b.store.effects = store.AckEffects{store.EffectNoop}
	rs := b.ack(t, item("a", pid1, wire.AckCompleted, "w"), item("b", pid2, wire.AckCompleted, "w"))
	require.Equal(t, wire.AckResult{Index: 0, TransactionID: "a", Success: true, Noop: true}, rs[0])
	require.True(t, done(rs[1:]))
	require.Len(t, b.store.calls, 1)
}

// An ack by hash cannot tell whether its own earlier attempt ended the lease. Without reading the
// cursor, it would report a committed batch as rejected.
func TestLostResponseIsResolvedByReadingTheCursor(t *testing.T) {
	t.Parallel()
	lost := fmt.Errorf("ack batch: %w", context.DeadlineExceeded)
	gone := store.AckOutcome{Code: wire.CodeLeaseLost, Error: "invalid or expired lease"}
	for name, c := range map[string]struct {
		byHash    store.AckOutcome
		committed int64
		want      wire.AckResult
	}{
		"committed":            {gone, 7, wire.AckResult{TransactionID: "a", Success: true, LeaseReleased: true}},
		"committed and passed": {gone, 12, wire.AckResult{TransactionID: "a", Success: true, LeaseReleased: true}},
		"not committed":        {store.AckOutcome{OK: true, Released: true}, -1, wire.AckResult{TransactionID: "a", Success: true, LeaseReleased: true}},
		"expired before":       {gone, 6, wire.AckResult{TransactionID: "a", Code: gone.Code, Error: gone.Error}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.delivered(pid1, "w", 7, "a")
			b.store.fullErr = []error{lost}
			b.store.outcomes[pid1], b.store.committed = c.byHash, c.committed
			require.Equal(t, []wire.AckResult{c.want}, b.ack(t, item("a", pid1, wire.AckCompleted, "w")))
			require.Len(t, b.store.full, 1)
			require.Len(t, b.store.calls, 1)
			if c.want.LeaseReleased {
				require.Equal(t, []ended{{tenant, pid1, "g", false}}, b.ended, "the announcement may be late and concern an earlier lease")
			}
		})
	}
}

func TestFailedBatchFailsItsItemsAndCanBeRetried(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.delivered(pid1, "w", 7, "a")
	b.store.fullErr = []error{&pgconn.PgError{Severity: "ERROR", Code: "22000", Message: "data exception"}}
	require.Equal(t, []wire.AckResult{{TransactionID: "a", Code: wire.CodeUnavailable, Error: "data exception"}}, b.ack(t, item("a", pid1, wire.AckCompleted, "w")))
	require.True(t, done(b.ack(t, item("a", pid1, wire.AckCompleted, "w"))))
	require.Len(t, b.store.full, 2)
	require.Empty(t, b.store.calls)
}

func TestBatchesThatFailTogetherAreRepeatedByHash(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.delivered(pid1, "w", 7, "a")
	b.delivered(pid2, "w", 7, "b")
	b.store.fullErr = []error{&pgconn.PgError{Severity: "ERROR", Code: "22000", Message: "data exception"}}
	rs := b.ack(t, item("a", pid1, wire.AckCompleted, "w"), item("b", pid2, wire.AckCompleted, "w"))
	require.Equal(t, []bool{true, true}, []bool{rs[0].Success, rs[1].Success})
	require.Len(t, b.store.calls, 2)
}

func TestAbortedBatchIsRetried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t)
		b.delivered(pid1, "w", 7, "a")
		aborted := &pgconn.PgError{Severity: "ERROR", Code: "40P01", Message: "deadlock detected"}
		b.store.fullErr = []error{aborted, aborted}
		require.True(t, done(b.ack(t, item("a", pid1, wire.AckCompleted, "w"))))
		require.Len(t, b.store.full, 3)
	})
}

// fill holds all admission slots until the returned function is called.
func (b *bundle) fill(t *testing.T) (free func()) {
	t.Helper()
	var held []func()
	for {
		release, err := b.gate.Acquire(t.Context(), limits.ClassAck)
		if err != nil {
			break
		}
		held = append(held, release)
	}
	return func() {
		for _, release := range held {
			release()
		}
	}
}

func TestOverloadKeepsTheRegistryEntry(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.delivered(pid1, "w", 7, "a")
	full, part := item("a", pid1, wire.AckCompleted, "w"), item("x", pid2, wire.AckCompleted, "w")
	free := b.fill(t)
	for _, items := range [][]wire.AckItem{{full}, {full, part}} {
		_, err := b.svc.Ack(t.Context(), tenant, wire.AckRequest{Items: items})
		require.ErrorIs(t, err, settle.ErrOverloaded)
	}
	free()
	require.True(t, done(b.ack(t, full)))
	require.Len(t, b.store.full, 1)
}

// Once part of a request is committed, overload fails only the remaining items.
func TestOverloadAfterAPartialCommitFailsOnlyTheRest(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.delivered(pid1, "w", 7, "a")
	b.svc.Batches = overloaded{}
	rs := b.ack(t, item("a", pid1, wire.AckCompleted, "w"), item("x", pid2, wire.AckCompleted, "w"))
	require.Equal(t, wire.AckResult{TransactionID: "a", Code: wire.CodeUnavailable, Error: "overloaded"}, rs[0])
	require.True(t, rs[1].Success)
	require.True(t, b.known(pid1, "w", "a"))

	b = setup(t)
	b.delivered(pid1, "w", 7, "a")
	b.delivered(pid2, "w", 7, "b")
	b.store.rejected = pid2
	b.svc.Batches = thenFull{b.svc.Batches, func() { b.fill(t) }}
	rs = b.ack(t, item("a", pid1, wire.AckCompleted, "w"), item("b", pid2, wire.AckCompleted, "w"))
	require.True(t, done(rs[:1]))
	require.Equal(t, "overloaded", rs[1].Error)
}

type overloaded struct{}

func (overloaded) Ack(context.Context, []store.AckRow) ([]round.AckResult, error) {
	return nil, settle.ErrOverloaded
}

// thenFull commits the full batches and then takes all admission slots.
type thenFull struct {
	settle.Batches
	fill func()
}

func (f thenFull) Ack(ctx context.Context, batches []store.AckRow) ([]round.AckResult, error) {
	results, err := f.Batches.Ack(ctx, batches)
	f.fill()
	return results, err
}

func TestAcksUseHashesWithoutARegistry(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.svc.Registry = (*settle.Registry)(nil)
	b.ack(t, item("a", pid1, wire.AckCompleted, "w"))
	require.Len(t, b.store.calls, 1)
}

type committing struct{}

func (committing) Ack(_ context.Context, batches []store.AckRow) ([]round.AckResult, error) {
	return make([]round.AckResult, len(batches)), nil
}

// This measures the cost of an ack without its database transaction.
func BenchmarkAckOfAFullBatch(b *testing.B) {
	for _, n := range []int{1, 100} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			s := build(b)
			s.svc.Batches = committing{}
			req := wire.AckRequest{}
			var hashes []byte
			for i := range n {
				it := item(fmt.Sprint("m", i), pid1, wire.AckCompleted, "w")
				h := segment.Hash(it.TransactionID)
				req.Items, hashes = append(req.Items, it), append(hashes, h[:]...)
			}
			b.ReportAllocs()
			for b.Loop() {
				s.registry.Delivered(pid1, "g", "w", 7, hashes, time.Minute)
				rs, err := s.svc.Ack(context.Background(), tenant, req)
				if err != nil || !done(rs) {
					b.Fatal(rs, err)
				}
				s.ended = s.ended[:0]
			}
		})
	}
}

func TestStepsOfARequestShareOneDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t)
		b.delivered(pid1, "w", 7, "a")
		outage := slices.Repeat([]error{pgdb.ErrPool}, 1000)
		b.store.fullErr, b.store.errs[pid2] = outage, outage
		began := time.Now()
		for _, r := range b.ack(t, item("a", pid1, wire.AckCompleted, "w"), item("b", pid2, wire.AckFailed, "w")) {
			require.False(t, r.Success)
			require.NotEmpty(t, r.Error)
		}
		require.LessOrEqual(t, time.Since(began), settle.DeadlineDefault)

		b.store.fullErr = nil
		require.True(t, done(b.ack(t, item("a", pid1, wire.AckCompleted, "w"))))
		require.Len(t, b.store.full, 1, "the batch was remembered")
	})
}
