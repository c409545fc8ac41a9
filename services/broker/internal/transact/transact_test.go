package transact_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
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
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/broker/internal/transact"
	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	tenant = store.DefaultTenant()
	pid1   = uuid.MustParse("0199aa10-1111-7abc-8def-000000000001")
	pid2   = uuid.MustParse("0199aa10-1111-7abc-8def-000000000002")
)

type fakeStore struct {
	calls   []store.Transaction
	errs    []error
	acks    []store.AckOutcome // nil means that all succeed
	effects map[int]store.AckEffects
	kv      string // JSON results of the key operations
	timers  store.TimersApplied
	onCall  func()

	segment     store.Segment
	found       bool
	deadLetters []store.DeadLetter
	filed       []error
}

func (f *fakeStore) Transaction(ctx context.Context, tx store.Transaction) (store.TransactionResult, error) {
	f.calls = append(f.calls, tx)
	if f.onCall != nil {
		f.onCall()
	}
	if err := ctx.Err(); err != nil {
		return store.TransactionResult{}, err
	}
	if len(f.errs) > 0 {
		err := f.errs[0]
		f.errs = f.errs[1:]
		return store.TransactionResult{}, err
	}
	acks := f.acks
	if acks == nil {
		acks = make([]store.AckOutcome, len(tx.Acks))
		for i := range acks {
			acks[i].OK = true
		}
	}
	return store.TransactionResult{
		Pushes: make([]store.PushVerdict, len(tx.Pushes)), Acks: acks, Effects: f.effects, KV: json.RawMessage(f.kv), Timers: f.timers,
	}, nil
}

func (f *fakeStore) SpanSegments(context.Context, []store.PartitionSpan) ([][]store.Segment, error) {
	if !f.found {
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
	if len(f.filed) > 0 {
		err := f.filed[0]
		f.filed = f.filed[1:]
		return store.DLQOutcome{}, err
	}
	return store.DLQOutcome{OK: true}, nil
}

// due records one call of TimerDue.
type due struct {
	at time.Time
	in time.Duration
}

type bundle struct {
	svc        *transact.Service
	store      *fakeStore
	gate       *limits.Admission
	partitions *queues.Partitions
	reader     *segment.Reader
	woken      []queues.Partition
	full       []bool // the argument full of each call of Released
	due        []due

	registry *settle.Registry
}

func (b *bundle) Wake(t uuid.UUID, queue, partition string) {
	b.woken = append(b.woken, queues.Partition{Tenant: t, Queue: queue, Partition: partition})
}

func (b *bundle) Released(t, partition uuid.UUID, _, _, _, _ string, full bool) {
	b.full = append(b.full, full)
	if partition, ok := b.partitions.Get(partition); ok {
		b.Wake(t, partition.Queue, partition.Partition)
	}
}

func (b *bundle) Stopped(uuid.UUID, string, int64) {}

func (b *bundle) Held(_, _ uuid.UUID, _, _, _ string, _ time.Duration) {}

func (b *bundle) TimerDue(at time.Time, in time.Duration) { b.due = append(b.due, due{at, in}) }

func setup(t testing.TB) *bundle {
	t.Helper()
	b := &bundle{store: &fakeStore{found: true}, registry: settle.NewRegistry(settle.RegistryConfig{Bytes: 64 << 20})}
	packer, err := segment.NewPacker(3)
	require.NoError(t, err)
	b.reader, err = segment.NewReader(0)
	require.NoError(t, err)
	b.store.segment = store.Segment{Base: 7, End: 7}
	b.store.segment.Blob, _, err = packer.Pack([]segment.Frame{{TransactionID: "poison", Payload: []byte("2")}})
	require.NoError(t, err)
	b.gate = brokertest.Admission(limits.AdmissionConfig{Slots: 2, MaxWait: time.Millisecond})
	b.partitions = queues.NewPartitions(4)
	logger := slog.New(slog.DiscardHandler)
	b.svc = transact.New(transact.Config{KV: brokertest.Defaults(config.KVLimits{})}, transact.Deps{
		Store: b.store, Packer: packer, DeadLetters: settle.NewFiler(b.store, b.reader, logger), Admission: b.gate,
		Dedup: brokertest.Dedup(brokertest.NoWindows{}), Announcer: b, Registry: b.registry, IDs: produce.NewIDs(), Meter: noop.Meter{}, Logger: logger,
	})
	return b
}

func pushOp(queue, partition, id, payload string) wire.TxOp {
	return wire.TxOp{Kind: wire.TxPush, Push: wire.PushItem{Queue: queue, Partition: partition, TransactionID: id, Payload: []byte(payload)}}
}

func ackOp(id string, partition uuid.UUID, status, lease string) wire.TxOp {
	return wire.TxOp{Kind: wire.TxAck, Ack: wire.AckItem{
		TransactionID: id, PartitionID: partition.String(), Status: status, LeaseID: lease, Group: "g",
	}}
}

func (b *bundle) run(t *testing.T, leases []string, ops ...wire.TxOp) wire.TxResponse {
	t.Helper()
	resp, err := b.svc.Run(t.Context(), tenant, "sub", wire.TxRequest{Ops: ops, RequiredLeases: leases})
	require.NoError(t, err)
	return resp
}

func TestPushesBecomeOneSegmentPerPartition(t *testing.T) {
	t.Parallel()
	b := setup(t)
	traced := pushOp("q", "a", "", "4")
	traced.Push.HasTrace, traced.Push.TraceID = true, uuid.UUID{5}
	resp := b.run(t, nil, pushOp("q", "a", "x", "1"), pushOp("r", "a", "x", "2"), pushOp("q", "a", "x", "3"), traced)
	require.True(t, resp.Success)
	require.Len(t, b.store.calls, 1)
	tx := b.store.calls[0]
	require.Equal(t, tenant, tx.Tenant)
	require.Len(t, tx.Pushes, 2)
	require.Equal(t, 2, tx.Pushes[0].Count)

	first, err := b.reader.Frame(tx.Pushes[0].Blob, 0)
	require.NoError(t, err)
	require.Equal(t, "1", string(first.Payload), "the first of a repeated id wins")
	require.Equal(t, "sub", first.ProducerSub)
	last, err := b.reader.Frame(tx.Pushes[0].Blob, 1)
	require.NoError(t, err)
	require.Equal(t, uuid.UUID{5}, last.TraceID)
	hashes := append(segment.AppendHash(nil, "x"), segment.AppendHash(nil, last.TransactionID)...)
	require.Equal(t, hashes, tx.Pushes[0].Hashes)

	r := resp.Results
	require.Len(t, r, 4)
	require.Equal(t, first.MessageID, r[0].MessageID)
	require.Equal(t, wire.TxResult{Op: wire.TxPush, TransactionID: "x", MessageID: r[0].MessageID, QueueName: "q", Duplicate: true}, r[2])
	require.False(t, r[1].Duplicate, "another partition")
	require.Equal(t, r[3].MessageID.String(), r[3].TransactionID)
	require.ElementsMatch(t, []queues.Partition{{Tenant: tenant, Queue: "q", Partition: "a"}, {Tenant: tenant, Queue: "r", Partition: "a"}}, b.woken)

	id, err := uuid.Parse(resp.TransactionID)
	require.NoError(t, err)
	for i := range r {
		require.NotEqual(t, id, r[i].MessageID)
	}
}

func TestAckWithoutLeaseJoinsTheAckWithOne(t *testing.T) {
	t.Parallel()
	for name, ops := range map[string][]wire.TxOp{
		"named first": {ackOp("a", pid1, wire.AckCompleted, "l1"), ackOp("b", pid1, wire.AckCompleted, "")},
		"named last":  {ackOp("a", pid1, wire.AckCompleted, ""), ackOp("b", pid1, wire.AckCompleted, "l1")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			require.True(t, b.run(t, []string{"l1"}, ops...).Success)
			require.Len(t, b.store.calls[0].Acks, 1)
			require.Equal(t, "l1", b.store.calls[0].Acks[0].Worker)
			require.Len(t, b.store.calls[0].Acks[0].Hashes, 2)
		})
	}
}

func TestAcksAreGroupedWithTheirLease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		leases []string
		own    string
		want   store.TxAck
	}{
		"of the operation":       {nil, "own", store.TxAck{Worker: "own"}},
		"of the operation first": {[]string{"l1", "l2"}, "own", store.TxAck{Worker: "own"}},
		"one of those required":  {[]string{"l1", "l2"}, "", store.TxAck{Workers: []string{"l1", "l2"}}},
		"none":                   {nil, "", store.TxAck{}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			resp := b.run(t, c.leases, ackOp("a", pid1, wire.AckCompleted, c.own), ackOp("b", pid2, wire.AckRetry, c.own), ackOp("c", pid1, wire.AckFailed, c.own))
			require.True(t, resp.Success)
			one, two := c.want, c.want
			one.PartitionID, one.Group = pid1, "g"
			one.Hashes, one.Statuses = [][16]byte{segment.Hash("a"), segment.Hash("c")}, []store.AckStatus{"completed", "failed"}
			two.PartitionID, two.Group = pid2, "g"
			two.Hashes, two.Statuses = [][16]byte{segment.Hash("b")}, []store.AckStatus{"retry"}
			require.Empty(t, cmp.Diff([]store.TxAck{one, two}, b.store.calls[0].Acks))
			require.Equal(t, []wire.TxResult{
				{Op: wire.TxAck, TransactionID: "a"}, {Op: wire.TxAck, TransactionID: "b"}, {Op: wire.TxAck, TransactionID: "c"},
			}, resp.Results)
		})
	}
}

func TestRejectedTransactions(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{wire.ReasonDuplicate, wire.ReasonAckRejected, wire.ReasonMisaligned, wire.ReasonDBError} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.store.errs = []error{fmt.Errorf("transaction: %w", &store.TxRejectedError{Reason: reason, Text: "why; transaction rolled back"})}
			resp := b.run(t, nil, pushOp("q", "a", "x", "1"))
			require.Equal(t, wire.TxResponse{TransactionID: resp.TransactionID, Reason: reason, Error: "why; transaction rolled back"}, resp)
			require.Empty(t, b.woken)
			require.Len(t, b.store.calls, 1)
		})
	}
}

func TestAMalformedPartitionIDRollsBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	op := ackOp("a", pid1, wire.AckCompleted, "")
	op.Ack.PartitionID = "nope"
	resp := b.run(t, nil, pushOp("q", "a", "x", "1"), op)
	require.False(t, resp.Success)
	require.Equal(t, wire.ReasonAckRejected, resp.Reason)
	require.Contains(t, resp.Error, "rolled back")
	require.Empty(t, resp.Results)
	require.Empty(t, b.store.calls)
}

func TestGeneratedIDsSkipDedupOnlyOnFirstSubmission(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.store.errs = []error{&pgconn.PgError{Severity: "ERROR", Code: "40P01", Message: "deadlock detected"}}
	b.run(t, nil, pushOp("q", "generatedIDs", "", "1"), pushOp("q", "mixed", "", "1"), pushOp("q", "mixed", "x", "1"))
	require.Len(t, b.store.calls, 2)
	marks := make([]int64, 0, 4)
	for _, call := range b.store.calls {
		marks = append(marks, call.Pushes[0].Verified, call.Pushes[1].Verified)
	}
	require.Equal(t, []int64{store.VerifiedMinted, store.VerifiedNone, store.VerifiedNone, store.VerifiedNone}, marks)
}

func TestFailures(t *testing.T) {
	t.Parallel()
	many := func(err error) (errs []error) {
		for range 1000 {
			errs = append(errs, err)
		}
		return errs
	}
	aborted := &pgconn.PgError{Severity: "ERROR", Code: "40P01", Message: "deadlock detected"}
	for name, c := range map[string]struct {
		errs  []error
		want  error
		calls int // 0 means more than one
	}{
		"aborted temporarily": {[]error{aborted, aborted}, nil, 3},
		"aborted every time":  {many(aborted), transact.ErrFailed, 0},
		"no connection":       {many(fmt.Errorf("transaction: %w", pgdb.ErrPool)), pgdb.ErrPool, 0},
		"lost response":       {many(fmt.Errorf("transaction: %w", context.DeadlineExceeded)), transact.ErrUnknown, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t)
				b.store.errs = c.errs
				resp, err := b.svc.Run(t.Context(), tenant, "", wire.TxRequest{Ops: []wire.TxOp{pushOp("q", "a", "x", "1")}})
				require.ErrorIs(t, err, c.want)
				require.Equal(t, c.want == nil, resp.Success)
				if c.calls > 0 {
					require.Len(t, b.store.calls, c.calls)
				} else {
					require.Greater(t, len(b.store.calls), 10)
				}
			})
		})
	}
}

func TestDeadLettersAreStoredAfterTheCommit(t *testing.T) {
	t.Parallel()
	aborted := &pgconn.PgError{Severity: "ERROR", Code: "40001", Message: "could not serialize"}
	rejected := &pgconn.PgError{Severity: "ERROR", Code: "22000", Message: "data exception"}
	for name, c := range map[string]struct {
		filed       []error
		deadLetters int
	}{
		"at once":            {nil, 1},
		"on another attempt": {[]error{aborted}, 2},
		"by the next pop":    {[]error{rejected}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.store.filed = c.filed
			b.store.acks = []store.AckOutcome{{OK: true, DLQ: true, Offset: 7, Worker: "w"}, {OK: true}}
			b.store.effects = map[int]store.AckEffects{0: {store.EffectHead}}
			b.partitions.Put(pid1, queues.Partition{Tenant: tenant, Queue: "src", Partition: "p"})
			poison := ackOp("poison", pid1, wire.AckDLQ, "w")
			poison.Ack.Error = "boom"
			resp := b.run(t, nil, poison, ackOp("b", pid2, wire.AckCompleted, "w"), pushOp("q", "a", "x", "1"))
			require.True(t, resp.Success)
			require.Equal(t, []bool{true, false}, []bool{resp.Results[0].DLQ, resp.Results[0].Unapplied})
			require.False(t, resp.Results[1].DLQ)
			require.Len(t, b.store.deadLetters, c.deadLetters)
			require.Equal(t, "boom", b.store.deadLetters[0].Error)
			require.Len(t, b.woken, 2)
		})
	}
}

func TestReleasedPartitionsAreAnnounced(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.store.acks = []store.AckOutcome{{OK: true, Released: true}}
	b.partitions.Put(pid1, queues.Partition{Tenant: tenant, Queue: "src", Partition: "p"})
	b.run(t, nil, ackOp("a", pid1, wire.AckCompleted, "w"))
	require.Equal(t, []queues.Partition{{Tenant: tenant, Queue: "src", Partition: "p"}}, b.woken)
}

func TestDisconnectDoesNotInterruptTransaction(t *testing.T) {
	t.Parallel()
	b := setup(t)
	ctx, cancel := context.WithCancel(t.Context())
	b.store.onCall = cancel
	resp, err := b.svc.Run(ctx, tenant, "", wire.TxRequest{Ops: []wire.TxOp{pushOp("q", "a", "x", "1")}})
	require.NoError(t, err)
	require.True(t, resp.Success)
	_, err = b.svc.Run(ctx, tenant, "", wire.TxRequest{Ops: []wire.TxOp{pushOp("q", "a", "x", "1")}})
	require.ErrorIs(t, err, context.Canceled)
}

func TestOverloadChangesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for range 2 {
		_, err := b.gate.Acquire(t.Context(), limits.ClassPush)
		require.NoError(t, err)
	}
	_, err := b.svc.Run(t.Context(), tenant, "", wire.TxRequest{Ops: []wire.TxOp{pushOp("q", "a", "x", "1")}})
	require.ErrorIs(t, err, transact.ErrOverloaded)
	require.Empty(t, b.store.calls)
}

func TestOtherDatabaseErrorsAreRejections(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.store.errs = []error{fmt.Errorf("transaction: %w", &pgconn.PgError{Severity: "ERROR", Code: "22001", Message: "too long"})}
	resp := b.run(t, nil, pushOp("q", "a", "x", "1"))
	require.Equal(t, wire.TxResponse{TransactionID: resp.TransactionID, Reason: wire.ReasonDBError, Error: "too long"}, resp)
}

func TestDatabaseErrorsAreLogged(t *testing.T) {
	t.Parallel()
	b := setup(t)
	logger, lines := logtest.NewRecorder()
	b.svc.Logger = logger
	rejection := fmt.Errorf("transaction: %w", &pgconn.PgError{Severity: "ERROR", Code: "23514", Message: "no such luck"})
	b.store.errs = []error{rejection, rejection}
	for range 2 {
		require.Equal(t, wire.ReasonDBError, b.run(t, nil, pushOp("q", "a", "x", `"confidential"`)).Reason)
	}
	require.Equal(t, 1, strings.Count(lines.String(), "transaction failed"), "one line for an outage: %s", lines)
	for _, part := range []string{"level=ERROR", "queue=q", "partition=a", "count=1", "no such luck"} {
		require.Contains(t, lines.String(), part)
	}
	require.NotContains(t, lines.String(), "confidential")
}

func TestUnreadableResponseIsAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.store.errs = []error{errors.New("transaction: read the response")}
	_, err := b.svc.Run(t.Context(), tenant, "", wire.TxRequest{Ops: []wire.TxOp{pushOp("q", "a", "x", "1")}})
	require.ErrorIs(t, err, transact.ErrUnknown)
	require.Len(t, b.store.calls, 1)
}

// delivered records a batch of ids in the registry.
func (b *bundle) delivered(partition uuid.UUID, worker string, end int64, ids ...string) {
	var hashes []byte
	for _, id := range ids {
		h := segment.Hash(id)
		hashes = append(hashes, h[:]...)
	}
	b.registry.Delivered(partition, "g", worker, end, hashes, time.Minute)
}

func (b *bundle) try(t *testing.T, ops ...wire.TxOp) (wire.TxResponse, error) {
	t.Helper()
	return b.svc.Run(t.Context(), tenant, "", wire.TxRequest{Ops: ops})
}

func TestFullBatchIsAcknowledgedByItsEnd(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.delivered(pid1, "w1", 7, "a", "b")
	b.delivered(pid2, "w2", 9, "c", "d")
	b.store.acks = []store.AckOutcome{{OK: true, Released: true}, {OK: true, Released: true}}
	resp, err := b.try(t, ackOp("b", pid1, wire.AckCompleted, "w1"), ackOp("a", pid1, wire.AckCompleted, "w1"),
		ackOp("c", pid2, wire.AckCompleted, "w2"))
	require.NoError(t, err)
	require.True(t, resp.Success)
	acks := b.store.calls[0].Acks
	require.True(t, acks[0].Whole)
	require.EqualValues(t, 7, acks[0].End)
	require.False(t, acks[1].Whole, "a part of a batch")
	require.Equal(t, []bool{true, true}, b.full)
	_, ok := b.registry.Match(pid2, "g", "w2", [][16]byte{segment.Hash("c"), segment.Hash("d")})
	require.False(t, ok, "the cursor has moved")
}

func TestPartialBatchIsAckedByHash(t *testing.T) {
	t.Parallel()
	for name, ops := range map[string][]wire.TxOp{
		"a negative ack":           {ackOp("a", pid1, wire.AckCompleted, "w1"), ackOp("b", pid1, wire.AckFailed, "w1")},
		"a repeated id":            {ackOp("a", pid1, wire.AckCompleted, "w1"), ackOp("b", pid1, wire.AckCompleted, "w1"), ackOp("a", pid1, wire.AckCompleted, "w1")},
		"no lease":                 {ackOp("a", pid1, wire.AckCompleted, ""), ackOp("b", pid1, wire.AckCompleted, "")},
		"another lease":            {ackOp("a", pid1, wire.AckCompleted, "w"), ackOp("b", pid1, wire.AckCompleted, "w")},
		"two leases on one cursor": {ackOp("a", pid1, wire.AckCompleted, "w1"), ackOp("b", pid1, wire.AckCompleted, "w1"), ackOp("c", pid1, wire.AckCompleted, "w2")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.delivered(pid1, "w1", 7, "a", "b")
			_, err := b.try(t, ops...)
			require.NoError(t, err)
			for _, a := range b.store.calls[0].Acks {
				require.False(t, a.Whole)
			}
		})
	}
}

func TestRejectedFullBatchIsRetriedByHash(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.delivered(pid1, "w1", 7, "a")
	b.store.errs = []error{&store.TxRejectedError{Reason: store.TxReasonAckRejected, Text: "QTXN ack failed: batch partly committed"}}
	resp, err := b.try(t, pushOp("q", "p", "", "1"), ackOp("a", pid1, wire.AckCompleted, "w1"))
	require.NoError(t, err)
	require.True(t, resp.Success)
	require.Len(t, b.store.calls, 2)
	require.True(t, b.store.calls[0].Acks[0].Whole)
	require.False(t, b.store.calls[1].Acks[0].Whole)
	require.Equal(t, store.VerifiedNone, b.store.calls[1].Pushes[0].Verified, "a generated id skips deduplication only once")

	b.delivered(pid1, "w1", 7, "a")
	rejection := &store.TxRejectedError{Reason: store.TxReasonAckRejected, Text: "QTXN ack failed: invalid or expired lease"}
	b.store.errs = []error{rejection, rejection}
	resp, err = b.try(t, ackOp("a", pid1, wire.AckCompleted, "w1"))
	require.NoError(t, err)
	require.Equal(t, rejection.Text, resp.Error)
}

func TestRolledBackTransactionCanBeRetried(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		err  error
		kept bool
	}{
		"a duplicate":     {&store.TxRejectedError{Reason: store.TxReasonDuplicate, Text: "QDUP"}, true},
		"a data error":    {&pgconn.PgError{Severity: "ERROR", Code: "22000", Message: "x"}, true},
		"a lost response": {context.DeadlineExceeded, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.delivered(pid1, "w1", 7, "a")
			b.store.errs = []error{c.err}
			resp, _ := b.try(t, ackOp("a", pid1, wire.AckCompleted, "w1"))
			require.False(t, resp.Success)
			_, ok := b.registry.Match(pid1, "g", "w1", [][16]byte{segment.Hash("a")})
			require.Equal(t, c.kept, ok)
		})
	}
}

// silentWindows is a store whose reads of dedup windows never return.
type silentWindows struct{ dedup.Store }

func (silentWindows) DedupStates(ctx context.Context, _ []store.DedupQuery, _, _ int) ([]*store.DedupState, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestReadsOfColdPartitionsShareOneDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t)
		var err error
		b.svc.Dedup, err = dedup.New(dedup.Config{Bytes: 1 << 20}, dedup.Deps{Store: silentWindows{}, Meter: noop.Meter{}, Logger: b.svc.Logger})
		require.NoError(t, err)
		var req wire.TxRequest
		for i := range 20 {
			req.Ops = append(req.Ops, pushOp("q", fmt.Sprint(i), "id", "1"))
		}
		began := time.Now()
		_, err = b.svc.Run(t.Context(), tenant, "", req)
		require.ErrorIs(t, err, transact.ErrOverloaded)
		require.Equal(t, transact.DeadlineDefault, time.Since(began))
		require.Empty(t, b.store.calls, "the dedup window must not be scanned under a lock instead")
	})
}
