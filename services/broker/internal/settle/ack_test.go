package settle_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	tenant = store.DefaultTenant()
	pid1   = uuid.MustParse("0199aa10-1111-7abc-8def-000000000001")
	pid2   = uuid.MustParse("0199aa10-1111-7abc-8def-000000000002")
)

const (
	stale      = "already committed: the cursor moved past this message before this ack"
	unresolved = "unresolvable: transaction not in the ack window (hash purged or never pushed); if leased, the message redelivers"
)

// call records one call of AckItems.
type call struct {
	Partition     uuid.UUID
	Group, Worker string
	Hashes        [][16]byte
	Statuses      []store.AckStatus
}

// fakeStore returns its queued errors first, in order, and then the outcome set for each partition.
type fakeStore struct {
	settle.Store // for the methods that no test here calls

	calls    []call
	shared   []int // the number of cursors in each call of AckShared
	outcomes map[uuid.UUID]store.AckOutcome
	effects  store.AckEffects // returned by every call
	errs     map[uuid.UUID][]error
	onCall   func()

	segmentFound bool
	segment      store.Segment
	deadLetters  []store.DeadLetter
	filed        store.DLQOutcome

	owners   map[uuid.UUID]uuid.UUID // the tenant of each partition
	asked    [][]uuid.UUID           // calls of OwnedPartitions
	ownerErr error

	committed int64 // offset of every cursor
	leases    map[string][]store.CursorKey
	searched  [][]string
	onSearch  func()

	renewed  int
	expires  string
	renewErr error
	renewal  []any

	// Calls of AckWhole, and the errors that it returns before it starts to succeed.
	full     [][]store.AckRow
	fullErr  []error
	rejected uuid.UUID // the partition whose batches it does not commit
}

func (f *fakeStore) AckWhole(_ context.Context, rows []store.AckRow) ([]store.BatchOutcome, error) {
	f.full = append(f.full, rows)
	if len(f.fullErr) > 0 {
		err := f.fullErr[0]
		f.fullErr = f.fullErr[1:]
		if err != nil {
			return nil, err
		}
	}
	out := make([]store.BatchOutcome, len(rows))
	for i, r := range rows {
		out[i].Committed = r.PartitionID != f.rejected
	}
	return out, nil
}

func (f *fakeStore) LeaseCompleted(_ context.Context, _ store.CursorKey, _ string, end *int64, hashes [][16]byte) (bool, error) {
	if end == nil { // the messages are at the offsets from 0
		return f.committed >= int64(len(hashes)-1), nil
	}
	return f.committed >= *end, nil
}

func (f *fakeStore) FindLeases(_ context.Context, workers []string) (map[string][]store.CursorKey, error) {
	if f.onSearch != nil {
		f.onSearch()
	}
	f.searched = append(f.searched, workers)
	return f.leases, nil
}

func (f *fakeStore) AckItems(ctx context.Context, a store.AckItems, _ time.Duration) (store.AckReport, error) {
	partition := a.PartitionID
	f.calls = append(f.calls, call{partition, a.Group, a.Worker, a.Hashes, a.Statuses})
	if f.onCall != nil {
		f.onCall()
	}
	if err := ctx.Err(); err != nil {
		return store.AckReport{}, err
	}
	if errs := f.errs[partition]; len(errs) > 0 {
		f.errs[partition] = errs[1:]
		return store.AckReport{}, errs[0]
	}
	return store.AckReport{AckOutcome: f.outcomes[partition], Effects: f.effects}, nil
}

func (f *fakeStore) SpanSegments(context.Context, []store.PartitionSpan) ([][]store.Segment, error) {
	if !f.segmentFound {
		return [][]store.Segment{nil}, nil
	}
	return [][]store.Segment{{f.segment}}, nil
}

func (f *fakeStore) DLQShared(ctx context.Context, letters []store.DeadLetter) (out []store.DLQOutcome, err error) {
	out = make([]store.DLQOutcome, len(letters))
	for i := 0; i < len(letters) && err == nil; i++ {
		out[i], err = f.DLQHead(ctx, letters[i])
	}
	return out, err
}

func (f *fakeStore) DLQHead(_ context.Context, d store.DeadLetter) (store.DLQOutcome, error) {
	f.deadLetters = append(f.deadLetters, d)
	return f.filed, nil
}

func (f *fakeStore) RenewCursors(_ context.Context, worker string, seconds int, at []store.CursorKey, _ bool) (store.Renewal, error) {
	f.renewal = []any{worker, seconds, at}
	return store.Renewal{Renewed: f.renewed, ExpiresAt: f.expires}, f.renewErr
}

type bundle struct {
	svc   *settle.Service
	store *fakeStore
	gate  *limits.Admission
	ended []ended

	registry *settle.Registry
	held     []time.Duration
}

// ended records the announcement that a lease has ended.
type ended struct {
	Tenant, Partition uuid.UUID
	Group             string
	Full              bool
}

func (b *bundle) Released(t, partition uuid.UUID, group, _, _, _ string, full bool) {
	b.ended = append(b.ended, ended{t, partition, group, full})
}

func (b *bundle) Stopped(uuid.UUID, string, int64) {}

func (b *bundle) Held(_, _ uuid.UUID, _, _, _ string, wait time.Duration) {
	b.held = append(b.held, wait)
}

func setup(t *testing.T) *bundle {
	t.Helper()
	return build(t)
}

// setupByHash is setup with a registry that knows the tests' leases but none of their batches, so that every ack goes by hash.
func setupByHash(t *testing.T) *bundle {
	t.Helper()
	b := setup(t)
	b.svc.Registry = settle.NewRegistry(settle.RegistryConfig{Bytes: 64 << 20})
	for _, lease := range []string{"w", "w1", "w2", "whole"} {
		b.svc.Registry.Keep(lease, []settle.LeasedPartition{{}}, time.Minute)
	}
	return b
}

// sameCursor returns an item of another lease, which keeps the acks of a partition out of shared transactions.
func sameCursor(partition uuid.UUID) wire.AckItem {
	return item("z", partition, wire.AckCompleted, "w1")
}

func build(t testing.TB) *bundle {
	t.Helper()
	return buildWith(t, settle.Config{})
}

func buildWith(t testing.TB, cfg settle.Config) *bundle {
	t.Helper()
	b := &bundle{store: &fakeStore{
		outcomes: map[uuid.UUID]store.AckOutcome{pid1: {OK: true}, pid2: {OK: true}},
		errs:     make(map[uuid.UUID][]error),
		filed:    store.DLQOutcome{OK: true}, segmentFound: true,
	}}
	packer, err := segment.NewPacker(3)
	require.NoError(t, err)
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	b.store.segment.Base = 6
	b.store.segment.End = 7
	b.store.segment.Blob, _, err = packer.Pack([]segment.Frame{
		{TransactionID: "head", Payload: []byte("1")}, {TransactionID: "poison", Payload: []byte("2")},
	})
	require.NoError(t, err)
	b.gate = brokertest.Admission(limits.AdmissionConfig{Slots: 2, MaxWait: 3 * time.Second})
	b.registry = settle.NewRegistry(settle.RegistryConfig{Bytes: 64 << 20})
	logger := slog.New(slog.DiscardHandler)
	b.svc = settle.New(cfg, settle.Deps{
		Store: b.store, Batches: brokertest.Rounds(b.gate, brokertest.RoundStore{AbortsAcks: true, Ack: b.store.AckWhole}), Registry: b.registry,
		DeadLetters: settle.NewFiler(b.store, reader, logger), Admission: b.gate, Announcer: b,
		Counters: collector.NewCounters(64), Meter: noop.Meter{}, Logger: logger,
	})
	return b
}

func item(id string, partition uuid.UUID, status, lease string) wire.AckItem {
	return wire.AckItem{TransactionID: id, PartitionID: partition.String(), Status: status, LeaseID: lease, Group: "g"}
}

func (b *bundle) ack(t *testing.T, items ...wire.AckItem) []wire.AckResult {
	t.Helper()
	rs, err := b.svc.Ack(t.Context(), tenant, wire.AckRequest{Items: items})
	if slices.ContainsFunc(rs, func(r wire.AckResult) bool { return r.Success }) || !errors.Is(err, settle.ErrUnavailable) {
		require.NoError(t, err)
	}
	require.Len(t, rs, len(items))
	return rs
}

func TestItemsAreGroupedByPartitionLeaseAndGroup(t *testing.T) {
	t.Parallel()
	b := setupByHash(t)
	other := item("e", pid1, wire.AckCompleted, "w1")
	other.Group = "h"
	b.ack(t, item("a", pid1, wire.AckCompleted, "w1"), item("b", pid2, wire.AckRetry, "w1"),
		item("c", pid1, wire.AckFailed, "w2"), item("d", pid1, wire.AckDLQ, "w1"), other)
	want := []call{
		{pid1, "g", "w1", [][16]byte{segment.Hash("a"), segment.Hash("d")}, []store.AckStatus{"completed", "dlq"}},
		{pid2, "g", "w1", [][16]byte{segment.Hash("b")}, []store.AckStatus{"retry"}},
		{pid1, "g", "w2", [][16]byte{segment.Hash("c")}, []store.AckStatus{"failed"}},
		{pid1, "h", "w1", [][16]byte{segment.Hash("e")}, []store.AckStatus{"completed"}},
	}
	require.Empty(t, cmp.Diff([]call{want[1], want[3], want[0], want[2]}, b.store.calls), "groups that share a cursor go last, in their order")
}

func TestResults(t *testing.T) {
	t.Parallel()
	items := []wire.AckItem{
		item("a", pid1, wire.AckCompleted, "w"), item("b", pid1, wire.AckFailed, "w"), item("a", pid1, wire.AckCompleted, "w"),
	}
	result := func(i int, id string, f func(*wire.AckResult)) wire.AckResult {
		r := wire.AckResult{Index: i, TransactionID: id, Success: true}
		f(&r)
		return r
	}
	all := func(f func(*wire.AckResult)) []wire.AckResult {
		return []wire.AckResult{result(0, "a", f), result(1, "b", f), result(2, "a", f)}
	}
	for name, c := range map[string]struct {
		outcome store.AckOutcome
		want    []wire.AckResult
	}{
		"released": {store.AckOutcome{OK: true, Released: true}, all(func(r *wire.AckResult) { r.LeaseReleased = true })},
		"kept":     {store.AckOutcome{OK: true}, all(func(*wire.AckResult) {})},
		"dropped":  {store.AckOutcome{OK: true, Released: true, Dropped: true}, all(func(r *wire.AckResult) { r.LeaseReleased = true })},
		"no such lease": {store.AckOutcome{Code: wire.CodeLeaseLost, Error: "invalid or expired lease"}, all(func(r *wire.AckResult) {
			r.Success, r.Code, r.Error = false, wire.CodeLeaseLost, "invalid or expired lease"
		})},
		"no such reader": {store.AckOutcome{Code: wire.CodeConsumerNotFound, Error: "consumer not found"}, all(func(r *wire.AckResult) {
			r.Success, r.Code, r.Error = false, wire.CodeConsumerNotFound, "consumer not found"
		})},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.store.outcomes[pid1] = c.outcome
			require.Empty(t, cmp.Diff(c.want, b.ack(t, items...)))
		})
	}
}

func TestEachItemReportsItsOwnEffect(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.store.effects = store.AckEffects{
		store.EffectStale, store.EffectNoop, store.EffectApplied, store.EffectHead, store.EffectUnapplied,
		store.EffectUnresolved, store.EffectMismatched, store.EffectOutside,
	}
	items := make([]wire.AckItem, len(b.store.effects))
	for i := range items {
		items[i] = item("a", pid1, wire.AckFailed, "w")
		items[i].Offset, items[i].HasOffset = int64(10*i), i > 5
	}
	require.Equal(t, []wire.AckResult{
		{Index: 0, TransactionID: "a", Code: wire.CodeAlreadyCommitted, Error: stale},
		{Index: 1, TransactionID: "a", Success: true, Noop: true},
		{Index: 2, TransactionID: "a", Success: true},
		{Index: 3, TransactionID: "a", Success: true},
		{Index: 4, TransactionID: "a", Success: true, Unapplied: true},
		{Index: 5, TransactionID: "a", Code: wire.CodeUnknownMessage, Error: unresolved},
		{Index: 6, TransactionID: "a", Code: wire.CodeInvalidOffset, Error: "invalid offset: the message at 60 has another transactionId"},
		{Index: 7, TransactionID: "a", Code: wire.CodeInvalidOffset, Error: "invalid offset: 70 is not in the leased batch"},
	}, b.ack(t, items...))
}

func TestRequestIsUnavailableIfNoItemSucceedsDuringAnOutage(t *testing.T) {
	t.Parallel()
	for text, failure := range map[string]error{
		"the disk of the database is full": &pgconn.PgError{Severity: "ERROR", Code: "53100", Message: "no space"},
		"the database is read-only":        &pgconn.PgError{Severity: "ERROR", Code: "25006", Message: "read-only"},
		"the database cannot be reached":   fmt.Errorf("ack: %w", pgdb.ErrPool),
	} {
		synctest.Test(t, func(t *testing.T) {
			b := setupByHash(t)
			b.store.errs[pid1], b.store.fullErr = slices.Repeat([]error{failure}, 1000), slices.Repeat([]error{failure}, 1000)
			b.delivered(pid1, "whole", 7, "a")
			for _, lease := range []string{"w", "whole"} {
				rs, err := b.svc.Ack(t.Context(), tenant, wire.AckRequest{Items: []wire.AckItem{item("a", pid1, wire.AckCompleted, lease)}})
				require.ErrorIs(t, err, settle.ErrUnavailable)
				require.False(t, rs[0].Success)
				require.Equal(t, text, rs[0].Detail)
			}
			rs := b.ack(t, item("b", pid2, wire.AckCompleted, "w"), item("a", pid1, wire.AckCompleted, "w"), sameCursor(pid1))
			require.True(t, rs[0].Success, "one successful item prevents the error")
			require.Equal(t, text, rs[1].Detail)
		})
	}
}

func TestAMalformedPartitionIDFailsItsItemOnly(t *testing.T) {
	t.Parallel()
	b := setup(t)
	bad := item("a", pid1, wire.AckCompleted, "w")
	bad.PartitionID = `no"t`
	rs := b.ack(t, bad, item("b", pid1, wire.AckCompleted, "w"))
	require.Equal(t, `invalid input syntax for type uuid: "no"t"`, rs[0].Error)
	require.False(t, rs[0].Success)
	require.True(t, rs[1].Success)
	bad.PartitionID = ""
	require.Equal(t, `invalid input syntax for type uuid: ""`, b.ack(t, bad)[0].Error)
}

func TestFailingGroupDoesNotAffectOthers(t *testing.T) {
	t.Parallel()
	many := func(err error) (errs []error) {
		for range 1000 {
			errs = append(errs, err)
		}
		return errs
	}
	aborted := &pgconn.PgError{Severity: "ERROR", Code: "40001", Message: "could not serialize"}
	rejected := &pgconn.PgError{Severity: "ERROR", Code: "22000", Message: "data exception"}
	for name, c := range map[string]struct {
		errs  []error
		text  string
		calls int // 0 means more than one
	}{
		"no connection":       {many(fmt.Errorf("ack: %w", pgdb.ErrPool)), "pool", 0},
		"aborted every time":  {many(aborted), "could not serialize", 0},
		"aborted temporarily": {[]error{aborted, aborted}, "", 3},
		"lost response":       {many(fmt.Errorf("ack: %w", context.DeadlineExceeded)), "the database did not answer in time", 1},
		"rejected":            {many(rejected), "data exception", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setupByHash(t)
				b.store.errs[pid1] = c.errs
				rs := b.ack(t, item("a", pid1, wire.AckCompleted, "w"), item("b", pid2, wire.AckCompleted, "w"), sameCursor(pid1))
				require.Equal(t, c.text, rs[0].Error)
				require.Equal(t, c.text == "", rs[0].Success)
				require.True(t, rs[1].Success)
				own := slices.DeleteFunc(b.store.calls, func(c call) bool { return c.Partition != pid1 || c.Worker != "w" })
				if calls := len(own); c.calls > 0 {
					require.Equal(t, c.calls, calls)
				} else {
					require.Greater(t, calls, 10)
				}
			})
		})
	}
}

func TestAckStoresDeadLetter(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.store.outcomes[pid1] = store.AckOutcome{OK: true, DLQ: true, Offset: 7, Worker: "w"}
	early, poison := item("x", pid1, wire.AckFailed, "w"), item("poison", pid1, wire.AckFailed, "w")
	early.Error, poison.Error = "later", "boom"
	b.store.effects = store.AckEffects{store.EffectApplied, store.EffectUnapplied, store.EffectHead}
	require.Equal(t, []wire.AckResult{
		{Index: 0, TransactionID: "head", Success: true, LeaseReleased: true},
		{Index: 1, TransactionID: "x", Success: true, LeaseReleased: true, Unapplied: true},
		{Index: 2, TransactionID: "poison", Success: true, LeaseReleased: true, DLQ: true},
	}, b.ack(t, item("head", pid1, wire.AckCompleted, "w"), early, poison))
	require.Len(t, b.store.deadLetters, 1)
	require.Equal(t, "poison", b.store.deadLetters[0].TransactionID)
	require.Equal(t, "boom", b.store.deadLetters[0].Error)
	require.Equal(t, "w", b.store.deadLetters[0].Worker)
	require.Equal(t, []ended{{tenant, pid1, "g", false}}, b.ended)
}

func TestRejectedDeadLetterFailsItsItem(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.store.segmentFound = false
	b.store.outcomes[pid1] = store.AckOutcome{OK: true, DLQ: true, Offset: 7, Worker: "w"}
	b.store.effects = store.AckEffects{store.EffectApplied, store.EffectHead, store.EffectUnresolved}
	rs := b.ack(t, item("head", pid1, wire.AckCompleted, "w"), item("poison", pid1, wire.AckDLQ, "w"), item("ghost", pid1, wire.AckDLQ, "w"))
	require.Equal(t, []wire.AckResult{
		{Index: 0, TransactionID: "head", Success: true},
		{Index: 1, TransactionID: "poison", Code: wire.CodeMessageUnreadable, Error: "dlq rejected"},
		{Index: 2, TransactionID: "ghost", Code: wire.CodeUnknownMessage, Error: unresolved},
	}, rs)
	require.Empty(t, b.ended)
}

func TestOnlyAReleasedPartitionIsAnnounced(t *testing.T) {
	t.Parallel()
	b := setupByHash(t)
	b.ack(t, item("a", pid1, wire.AckCompleted, "w"))
	require.Empty(t, b.ended)
	b.store.outcomes[pid1] = store.AckOutcome{OK: true, Released: true}
	b.store.outcomes[pid2] = store.AckOutcome{OK: true, Released: true}
	b.ack(t, item("a", pid1, wire.AckCompleted, "w"), item("b", pid2, wire.AckRetry, "w"))
	require.Equal(t, []ended{{tenant, pid1, "g", true}, {tenant, pid2, "g", false}}, b.ended)
}

func TestDisconnectDoesNotInterruptAcks(t *testing.T) {
	t.Parallel()
	b := setup(t)
	ctx, cancel := context.WithCancel(t.Context())
	b.store.onCall = cancel
	rs, err := b.svc.Ack(ctx, tenant, wire.AckRequest{Items: []wire.AckItem{
		item("a", pid1, wire.AckCompleted, "w"), item("b", pid2, wire.AckCompleted, "w"),
	}})
	require.NoError(t, err)
	require.True(t, rs[0].Success)
	require.True(t, rs[1].Success)
}

func TestOverloadChangesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t)
		for range 2 {
			_, err := b.gate.Acquire(t.Context(), limits.ClassAck)
			require.NoError(t, err)
		}
		_, err := b.svc.Ack(t.Context(), tenant, wire.AckRequest{Items: []wire.AckItem{item("a", pid1, wire.AckCompleted, "w")}})
		require.ErrorIs(t, err, settle.ErrOverloaded)
		require.Empty(t, b.store.calls)
		_, err = b.svc.Extend(t.Context(), tenant, "w", 1, nil)
		require.ErrorIs(t, err, settle.ErrOverloaded)
		time.Sleep(time.Minute) // let the pause after the search end
	})
}

func TestExtend(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // a search must start within MaxWait
		b := setup(t)
		b.store.leases = map[string][]store.CursorKey{"w": {{PartitionID: pid1, Group: "g"}}}
		b.store.renewed, b.store.expires = 1, "2026-03-01T08:00:00.000123Z"
		for range 2 {
			res, err := b.svc.Extend(t.Context(), tenant, "w", 30, nil)
			require.NoError(t, err)
			require.Equal(t, wire.ExtendResult{LeaseID: "w", Renewed: 1, ExpiresAt: "2026-03-01T08:00:00.000123Z"}, res)
			require.Equal(t, []any{"w", 30, b.store.leases["w"]}, b.store.renewal)
		}
		require.Equal(t, [][]string{{"w"}}, b.store.searched, "once in the life of a lease")
	})
}

func TestALeaseOfThisBrokerIsNotSearched(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.delivered(pid1, "w", 7, "a")
	b.delivered(pid2, "w", 7, "b")
	b.store.renewed = 2
	_, err := b.svc.Extend(t.Context(), tenant, "w", 30, nil)
	require.NoError(t, err)
	require.Equal(t, []any{"w", 30, []store.CursorKey{{PartitionID: pid1, Group: "g"}, {PartitionID: pid2, Group: "g"}}}, b.store.renewal)
	require.Empty(t, b.store.searched)

	b.ack(t, item("a", pid1, wire.AckCompleted, "w"))
	_, err = b.svc.Extend(t.Context(), tenant, "w", 30, nil)
	require.NoError(t, err)
	require.Equal(t, []any{"w", 30, []store.CursorKey{{PartitionID: pid2, Group: "g"}}}, b.store.renewal)
}

func TestAnUnknownLeaseRenewsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // a search must start within MaxWait
		b := setup(t)
		res, err := b.svc.Extend(t.Context(), tenant, "w", 30, nil)
		require.NoError(t, err)
		require.Equal(t, wire.ExtendResult{LeaseID: "w"}, res)
		require.Nil(t, b.store.renewal)
	})
}

// Renewals that arrive during a search share the next one, which starts after a pause.
func TestUnknownLeasesAreSearchedTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t)
		const took = 100 * time.Microsecond // short enough that no renewal times out in the queue
		b.store.onSearch = func() { time.Sleep(took) }
		start := time.Now()
		var wg sync.WaitGroup
		ask := func(id string) {
			wg.Go(func() {
				_, err := b.svc.Extend(context.Background(), tenant, id, 30, nil)
				if err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		for _, id := range []string{"a", "b", "c", "b"} {
			ask(id)
		}
		wg.Wait()
		require.Equal(t, [][]string{{"a"}, {"b", "c"}}, b.store.searched)
		require.Equal(t, took+2*took+took, time.Since(start))

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := b.svc.Extend(ctx, tenant, "d", 30, nil)
		require.ErrorIs(t, err, context.Canceled)
		time.Sleep(time.Second) // let the search end
	})
}

func TestExtendFailsWithItsCause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t)
		b.delivered(pid1, "w", 7, "a")
		b.store.renewErr = fmt.Errorf("renew lease: %w", pgdb.ErrPool)
		_, err := b.svc.Extend(t.Context(), tenant, "w", 30, nil)
		require.ErrorIs(t, err, pgdb.ErrPool)
	})
}

func TestRenewalWaitsForASearchUpToMaxWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, end := setup(t), make(chan struct{})
		b.store.onSearch = func() { <-end }
		first := make(chan error)
		go func() { _, err := b.svc.Extend(t.Context(), tenant, "one", 30, nil); first <- err }()
		synctest.Wait()
		_, err := b.svc.Extend(t.Context(), tenant, "other", 30, nil)
		require.ErrorIs(t, err, settle.ErrOverloaded)
		close(end)
		require.NoError(t, <-first, "a renewal waits for a search that has started")
		time.Sleep(time.Minute) // let the pauses after the searches end
	})
}
