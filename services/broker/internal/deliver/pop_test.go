package deliver_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var tenant = store.DefaultTenant()

type fixture struct {
	svc        *deliver.Service
	store      *fakeStore
	hub        *signal.Hub
	gate       *limits.Admission
	partitions *queues.Partitions
	packer     *segment.Packer
	log        *bytes.Buffer
	list       *hotlist.List

	mu     sync.Mutex // protects batches, which pops record concurrently
	told   []batch
	forget bool // remember no batches
}

// batch is one call of Delivered.
type batch struct {
	partition     uuid.UUID
	group, worker string
	end           int64
	hashes        []byte
	lease         time.Duration
}

// Delivered records a leased batch.
func (b *fixture) Delivered(partition uuid.UUID, group, worker string, end int64, hashes []byte, lease time.Duration) {
	if b.forget {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.told = append(b.told, batch{partition, group, worker, end, bytes.Clone(hashes), lease})
}

// Keep ignores the partitions of a lease.
func (*fixture) Keep(string, []settle.LeasedPartition, time.Duration) {}

// setup makes a fixture whose loops run.
func setup(t testing.TB, cfg config.Flow) *fixture {
	t.Helper()
	b := &fixture{store: &fakeStore{}, hub: signal.NewHub(), log: &bytes.Buffer{}}
	var err error
	b.packer, err = segment.NewPacker(3)
	require.NoError(t, err)
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	b.gate = brokertest.Admission(limits.AdmissionConfig{Slots: 2})
	b.partitions = queues.NewPartitions(16)
	options := queues.NewSettings(queues.SettingsConfig{}, b.store)
	b.list = hotlist.New(brokertest.Defaults(config.Hotlist{}), hotlist.Deps{
		Store: b.store, Settings: options, Waker: b.hub, Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler),
	})
	b.run(t, b.list.Run)
	b.svc = deliver.New(brokertest.Pops(cfg), deliver.Deps{
		Store: b.store, Settings: options, Reader: reader, Admission: b.gate, Hub: b.hub, Partitions: b.partitions, HotList: b.list, Registry: b,
		Rounds: brokertest.Rounds(b.gate, brokertest.RoundStore{
			Claim: b.store.claimInRound, TakeClaims: func(r *round.Runner, pushed []store.PushSegment) []*round.Claim { return b.svc.TakeClaims(r, pushed) },
		}),
		Consumers: deliver.NewConsumers(nil), Maintenance: func() bool { return false },
		IDs: produce.NewIDs(), Counters: collector.NewCounters(64), Meter: noop.Meter{}, Logger: slog.New(slog.NewTextHandler(b.log, nil)),
	})
	b.run(t, b.svc.Run)
	quiet := slog.New(slog.DiscardHandler)
	changes := signal.NewChanges(signal.ChangesDeps{Store: b.store, HotList: b.list, Hinted: func() bool { return true }, Meter: noop.Meter{}})
	b.run(t, func(ctx context.Context) error {
		return signal.RunPolls(ctx, quiet, append(changes.Polls(), b.svc.Polls()...)...)
	})
	return b
}

// run runs a loop until the test ends.
func (b *fixture) run(t testing.TB, loop func(context.Context) error) {
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error)
	go func() { ended <- loop(ctx) }()
	t.Cleanup(func() {
		stop()
		require.NoError(t, <-ended)
	})
}

// claimOf is a claim of the messages [start, start+len(payloads)) of a segment.
func (b *fixture) claimOf(t testing.TB, partition string, start int, payloads ...string) store.Popped {
	t.Helper()
	frames := make([]segment.Frame, 0, start+len(payloads))
	for i := range start + len(payloads) {
		f := segment.Frame{MessageID: uuid.Must(uuid.NewV7()), TransactionID: fmt.Sprint("t", i), Payload: []byte(`"before"`)}
		if i >= start {
			f.Payload = []byte(payloads[i-start])
		}
		frames = append(frames, f)
	}
	blob, _, err := b.packer.Pack(frames)
	require.NoError(t, err)
	return store.Popped{
		Partition: partition, PartitionID: uuid.New(), DeliveryAttempt: 2,
		Segments: []store.PoppedSegment{{Base: 100, Start: start, Take: len(payloads), Count: start + len(payloads), CreatedAt: "2026-03-01T08:00:00.000123Z", Blob: blob}},
	}
}

func query(wait bool, timeout time.Duration) wire.PopQuery {
	return wire.PopQuery{Batch: 10, Partitions: 1, Wait: wait, Timeout: timeout, Group: "g", SubMode: wire.ModeAll}
}

func wildcard(q wire.PopQuery) deliver.Request {
	return deliver.Request{Tenant: tenant, Route: deliver.Wildcard, Queue: "q", Query: q}
}

func TestEmptyPopIsNil(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Flow{})
	popped, err := b.svc.Pop(t.Context(), wildcard(query(false, time.Hour)))
	require.NoError(t, err)
	require.Nil(t, popped)
	require.Equal(t, 1, b.store.count("wildcard"))
}

func TestHugeBatchesAreCutToTheResponseLimit(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Flow{})
	q := query(false, 0)
	q.Batch = 1 << 30
	for _, group := range []string{"g", strings.Repeat("g", 1024)} {
		q.Group = group
		_, err := b.svc.Pop(t.Context(), wildcard(q))
		require.NoError(t, err)
		calls := b.store.callsOf("wildcard")
		args := calls[len(calls)-1].args
		queried := args.Budget
		require.LessOrEqual(t, int64(queried*(400+len(group)))+args.MaxBytes, int64(16<<20))
		require.Greater(t, queried, 5_000)
	}
}

func TestResultHasTheMessagesOfEveryClaimedPartition(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Flow{})
	one, two := b.claimOf(t, "a", 2, `{"n": 1.0}`, `null`), b.claimOf(t, "b", 0, `[ ]`)
	b.store.add([]store.Popped{one, two})
	r, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
	require.NoError(t, err)
	require.Equal(t, `{"n": 1.0}`, string(r.Messages()[0].Data), "not serialised again")
	require.EqualValues(t, 102, r.Messages()[0].Offset)
	require.Equal(t, "q", r.Queue)
	require.Equal(t, "a", r.Partition)
	require.Equal(t, one.PartitionID.String(), r.PartitionID)
	require.Equal(t, 2, r.PartitionsClaimed)
	require.Equal(t, "g", r.Group)
	require.Len(t, r.Messages(), 3)
	require.Equal(t, "t2", r.Messages()[0].TransactionID)
	require.Equal(t, `null`, string(r.Messages()[1].Data))
	require.Equal(t, two.PartitionID.String(), r.Messages()[2].PartitionID)
	for _, m := range r.Messages() {
		require.Equal(t, 2, m.Attempt)
		require.Equal(t, "2026-03-01T08:00:00.000123Z", m.CreatedAt)
	}
	worker, err := uuid.Parse(r.LeaseID)
	require.NoError(t, err)
	require.Equal(t, uuid.Version(7), worker.Version())
	require.Equal(t, r.LeaseID, b.store.callsOf("wildcard")[0].args.Worker)

	partition, ok := b.partitions.Get(two.PartitionID)
	require.True(t, ok, "an ack can wake this partition")
	require.Equal(t, queues.Partition{Tenant: tenant, Queue: "q", Partition: "b"}, partition)
}

func TestAutoAckHasNoLease(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Flow{})
	b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1")})
	q := query(false, 0)
	q.AutoAck = true
	popped, err := b.svc.Pop(t.Context(), wildcard(q))
	require.NoError(t, err)
	require.Empty(t, popped.LeaseID)
	require.True(t, b.store.callsOf("wildcard")[0].args.AutoAck)
}

func TestRoutesPassTheirScope(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Flow{})
	q := query(false, 0)
	q.Namespace, q.Task, q.SubMode, q.SubFrom, q.LeaseSeconds, q.Partitions = "ns", "task", wire.ModeNew, "now", 7, 3
	for _, req := range []deliver.Request{
		wildcard(q),
		{Tenant: tenant, Route: deliver.Specific, Queue: "q", Partition: "p", Query: q},
		{Tenant: tenant, Route: deliver.Discover, Query: q},
	} {
		_, err := b.svc.Pop(t.Context(), req)
		require.NoError(t, err)
	}
	calls := b.store.callsOf("wildcard", "specific", "discover")
	require.Equal(t, "wildcard", calls[0].name)
	require.Equal(t, []string{"specific", "q", "p"}, []string{calls[1].name, calls[1].queue, calls[1].partition})
	require.Equal(t, []string{"discover", "ns", "task"}, []string{calls[2].name, calls[2].queue, calls[2].partition})
	args := calls[0].args
	require.Positive(t, args.MaxBytes)
	args.Worker, args.MaxBytes = "", 0
	require.Equal(t, store.Pop{
		Tenant: tenant, Group: "g", Budget: 10, LeaseSeconds: 7, MaxPartitions: 3, SubMode: "new", SubFrom: "now",
		Conflation: &store.Conflation{MaxPartitions: 10},
	}, args)
}

func TestErrors(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		errs []error
		want error
	}{
		"pool":               {repeat(errPool, 2000), deliver.ErrPool},
		"timeout":            {repeat(errTimeout, 1), deliver.ErrFailed},
		"aborted for good":   {repeat(errAborted, 2000), deliver.ErrFailed},
		"aborted in passing": {repeat(errAborted, 3), nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				b.store.errs = c.errs
				popped, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
				require.ErrorIs(t, err, c.want)
				require.Nil(t, popped)
			})
		})
	}
}

func repeat(err error, n int) []error {
	errs := make([]error, n)
	for i := range errs {
		errs[i] = err
	}
	return errs
}

func TestACorruptSegmentIsNamedAndFails(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Flow{})
	bad := b.claimOf(t, "broken", 3, "1")
	bad.Segments[0].Blob = bad.Segments[0].Blob[:len(bad.Segments[0].Blob)/2]
	b.store.add([]store.Popped{bad})
	popped, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
	require.ErrorIs(t, err, deliver.ErrFailed)
	require.ErrorIs(t, err, segment.ErrCorrupt)
	require.Nil(t, popped)
	for _, attr := range []string{"queue=q", "partition=broken", "offset=103", "partition_id="} {
		require.Contains(t, b.log.String(), attr)
	}
}

func TestResultLeavesOutADamagedPartitionAndIsChargedUntilRelease(t *testing.T) {
	t.Parallel()
	b, memory := setup(t, config.Flow{}), limits.NewBudget(1<<20)
	b.svc.Replies = deliver.NewBufferPool(memory)
	bad := b.claimOf(t, "broken", 0, "2")
	bad.Segments[0].Take++ // fails after its first message
	b.store.add([]store.Popped{b.claimOf(t, "a", 0, "1"), bad, b.claimOf(t, "c", 0, "3")})
	r, err := b.svc.Pop(t.Context(), wildcard(query(false, 0)))
	require.NoError(t, err)
	var got []string
	for _, m := range r.Messages() {
		got = append(got, m.Partition+string(m.Data))
	}
	require.Equal(t, []string{"a1", "c3"}, got)
	require.Equal(t, []wire.PopDamage{{Partition: "broken", PartitionID: bad.PartitionID.String(), Offset: 100}}, r.Damaged)
	require.Positive(t, memory.Used())
	r.Release()
	require.Zero(t, memory.Used())
}

func TestAClientThatLeftClaimsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Flow{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := b.svc.Pop(ctx, wildcard(query(false, 0)))
	require.ErrorIs(t, err, context.Canceled)

	// The client disconnects between two tries of one claim.
	ctx, cancel = context.WithCancel(t.Context())
	b.store.errs = []error{errAborted, errAborted}
	b.store.onClaim = cancel
	_, err = b.svc.Pop(ctx, wildcard(query(false, 0)))
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, 1, b.store.count("wildcard"))
}

func TestALeasedBatchIsRemembered(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Flow{})
	one, two := b.claimOf(t, "a", 2, `1`, `2`), b.claimOf(t, "b", 0, `3`)
	b.store.add([]store.Popped{one, two})
	q := query(false, 0)
	q.LeaseSeconds = 7
	popped, err := b.svc.Pop(t.Context(), wildcard(q))
	require.NoError(t, err)
	worker := popped.LeaseID
	hashes := func(ids ...string) (h []byte) {
		for _, id := range ids {
			h = segment.AppendHash(h, id)
		}
		return h
	}
	require.Equal(t, []batch{
		{one.PartitionID, "g", worker, 103, hashes("t2", "t3"), 7 * time.Second},
		{two.PartitionID, "g", worker, 100, hashes("t0"), 7 * time.Second},
	}, b.told)

	b.store.add([]store.Popped{b.claimOf(t, "a", 0, `1`)})
	q.AutoAck = true
	_, err = b.svc.Pop(t.Context(), wildcard(q))
	require.NoError(t, err)
	require.Len(t, b.told, 2, "an acknowledged one is not")
}

func specific(q wire.PopQuery) deliver.Request {
	return deliver.Request{Tenant: tenant, Route: deliver.Specific, Queue: "q", Partition: "p", Query: q}
}
