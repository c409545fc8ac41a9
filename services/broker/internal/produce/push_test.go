package produce_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var tenant = store.DefaultTenant()

type bundle struct {
	svc    *produce.Service
	store  *fakeStore
	reader *segment.Reader
	gate   *limits.Admission

	mu    sync.Mutex // protects the fields below
	woken []partitionName
}

func (b *bundle) Pushed(_ uuid.UUID, queue, partition string, _ int, _ ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.woken = append(b.woken, partitionName{queue, partition})
}

func setup(t testing.TB, cfg config.Engine) *bundle {
	t.Helper()
	store := newFake()
	b := setupWith(t, cfg, noop.Meter{}, store, time.Minute)
	b.store = store
	return b
}

func setupWith(t testing.TB, cfg config.Engine, meter metric.Meter, backend produce.FuserStore, wait time.Duration) *bundle {
	t.Helper()
	b := &bundle{}
	packer, err := segment.NewPacker(3)
	require.NoError(t, err)
	b.reader, err = segment.NewReader(0)
	require.NoError(t, err)
	b.gate = brokertest.Admission(limits.AdmissionConfig{Slots: 2, MaxWait: wait})
	var fuser *produce.Fuser
	fuser = produce.NewFuser(produce.FuserDeps{
		Rounds: brokertest.Rounds(b.gate, brokertest.RoundStore{Push: backend.PushBundle, WritePushes: func(r *round.Round) { fuser.WritePushes(r) }}),
		Store:  backend, Finder: backend.(produce.LostFinder), Settings: queues.NewSettings(queues.SettingsConfig{}, backend.(queues.SettingsStore)), Packer: packer, Reader: b.reader, Admission: b.gate, Announcer: b,
		Watermarks: unverified{}, Stored: func(store.KnownPush) {}, Meter: meter, Logger: slog.New(slog.DiscardHandler),
	})
	b.svc = produce.New(brokertest.Defaults(cfg), produce.Deps{Fuser: fuser, Admission: b.gate, IDs: produce.NewIDs(), Counters: collector.NewCounters(64), Meter: meter})
	return b
}

func (b *bundle) push(t testing.TB, items ...wire.PushItem) []wire.PushResult {
	t.Helper()
	rs, err := b.svc.Push(t.Context(), tenant, "", items)
	require.NoError(t, err)
	require.Len(t, rs, len(items))
	for i := range rs {
		require.Equal(t, i, rs[i].Index)
		require.Equal(t, items[i].Queue, rs[i].QueueName)
	}
	return rs
}

// stored returns the frames of a partition in offset order.
func (b *bundle) stored(t testing.TB, queue, partition string) (frames []segment.Frame) {
	t.Helper()
	l := b.store.partitions[partitionName{queue, partition}]
	if l == nil {
		return nil
	}
	for _, s := range l.segments {
		for i := range int(s.End - s.Base + 1) {
			f, err := b.reader.Frame(s.Blob, i)
			require.NoError(t, err)
			frames = append(frames, f)
		}
	}
	return frames
}

func item(queue, partition, id, payload string) wire.PushItem {
	return wire.PushItem{Queue: queue, Partition: partition, TransactionID: id, Payload: []byte(payload)}
}

func statuses(rs []wire.PushResult) []string {
	out := make([]string, len(rs))
	for i := range rs {
		out[i] = rs[i].Status
	}
	return out
}

func TestEmptyPushSkipsTheDatabase(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	require.Empty(t, b.push(t))
	require.Empty(t, b.store.calls)
}

func TestMaintenanceFailsEveryItem(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	held := true
	b.svc.Held = func() bool { return held }
	items := []wire.PushItem{item("q", "a", "x", "1"), item("r", "b", "", "2"), item("q", "a", "x", "3")}
	rs, err := b.svc.Push(t.Context(), tenant, "", items)
	require.ErrorIs(t, err, produce.ErrMaintenance)
	require.Equal(t, []string{"failed", "failed", "failed"}, statuses(rs))
	for i, id := range []string{"x", rs[1].MessageID.String(), "x"} {
		require.Equal(t, i, rs[i].Index)
		require.Equal(t, items[i].Queue, rs[i].QueueName)
		require.Equal(t, id, rs[i].TransactionID)
		require.Contains(t, rs[i].Error, "push maintenance is on")
	}
	require.Empty(t, b.store.calls)
	held = false
	require.Equal(t, []string{"queued", "queued", "duplicate"}, statuses(b.push(t, items...)))
}

func TestItemsAreStoredPerPartitionInRequestOrder(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	rs := b.push(t, item("q", "a", "1", `{"n":1}`), item("q", "b", "2", `null`), item("q", "a", "", ` [3]`), item("q", "c", "4", `"x"`))
	require.Equal(t, []string{"queued", "queued", "queued", "queued"}, statuses(rs))
	require.Len(t, b.store.calls, 1, "one call for the request")
	require.Len(t, b.store.calls[0], 3)

	a := b.stored(t, "q", "a")
	require.Len(t, a, 2)
	require.Equal(t, `{"n":1}`, string(a[0].Payload))
	require.Equal(t, ` [3]`, string(a[1].Payload))
	require.Equal(t, rs[0].MessageID, a[0].MessageID)
	require.Equal(t, rs[2].MessageID.String(), rs[2].TransactionID, "the message id is the default")
	require.Equal(t, rs[2].TransactionID, a[1].TransactionID)
	require.Equal(t, uuid.Version(7), rs[2].MessageID.Version())
	require.ElementsMatch(t, []partitionName{{"q", "a"}, {"q", "b"}, {"q", "c"}}, b.woken)
}

func TestGeneratedIDsSkipDedupOnlyOnFirstSubmission(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	b.store.fail = failFirst(errAborted)
	b.push(t, item("q", "generatedIDs", "", "1"), item("q", "mixed", "", "1"), item("q", "mixed", "x", "1"))
	require.Len(t, b.store.calls, 2)
	require.Equal(t, store.VerifiedMinted, b.store.calls[0][0].Verified)
	require.Equal(t, store.VerifiedNone, b.store.calls[0][1].Verified)
	require.Equal(t, store.VerifiedNone, b.store.calls[1][0].Verified)
	require.Equal(t, store.VerifiedNone, b.store.calls[1][1].Verified)
}

func TestDuplicatesInOneRequestGetTheFirstItemsResult(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	b.store.windows["off"] = 0
	rs := b.push(t, item("q", "a", "x", "1"), item("q", "b", "x", "2"), item("q", "a", "x", "3"),
		item("off", "a", "x", "4"), item("off", "a", "x", "5"))
	require.Equal(t, []string{"queued", "queued", "duplicate", "queued", "queued"}, statuses(rs))
	require.Equal(t, rs[0].MessageID, rs[2].MessageID)
	require.Equal(t, "x", rs[2].TransactionID)
	require.Len(t, b.stored(t, "q", "a"), 1)

	again := b.push(t, item("q", "a", "x", "1"), item("q", "a", "x", "1"), item("q", "a", "y", "1"))
	require.Equal(t, []string{"duplicate", "duplicate", "queued"}, statuses(again))
	require.Equal(t, rs[0].MessageID, again[0].MessageID, "the stored id")
	require.Equal(t, rs[0].MessageID, again[1].MessageID, "duplicates within the request get it too")
}

func TestDuplicatesAreStrippedAndTheRestStored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Engine{})
		old := b.push(t, item("q", "a", "1", "1"), item("q", "a", "2", "1"))
		more := b.push(t, item("q", "a", "3", "1"))
		synctest.Wait() // otherwise a finishing bundle could pick up one partition without the other
		rs := b.push(t, item("q", "a", "n1", "1"), item("q", "a", "3", "1"), item("q", "a", "1", "1"),
			item("q", "b", "1", "1"), item("q", "a", "n2", "1"), item("q", "a", "2", "1"))
		require.Equal(t, []string{"queued", "duplicate", "duplicate", "queued", "queued", "duplicate"}, statuses(rs))
		require.Equal(t, more[0].MessageID, rs[1].MessageID)
		require.Equal(t, old[0].MessageID, rs[2].MessageID)
		require.Equal(t, old[1].MessageID, rs[5].MessageID)
		stored := b.stored(t, "q", "a")
		require.Len(t, stored, 5)
		require.Equal(t, "n1", stored[3].TransactionID)
		require.Equal(t, "n2", stored[4].TransactionID)
		require.Len(t, b.store.calls, 4, "the other partition was not submitted again")
		require.Len(t, b.store.calls[3], 1)
	})
}

func TestDuplicateOfUnreadableMessageHasZeroID(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	b.push(t, item("q", "a", "1", "1"))
	b.store.gone = true
	rs := b.push(t, item("q", "a", "1", "1"))
	require.Equal(t, []string{"duplicate"}, statuses(rs))
	require.Equal(t, uuid.Nil, rs[0].MessageID)
}

func TestBundlesStayWithinThePartitionLimit(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	items := make([]wire.PushItem, produce.BundleMaxDefault+1)
	for i := range items {
		items[i] = item("q", fmt.Sprint(i), "", "1")
	}
	b.push(t, items...)
	require.Len(t, b.store.calls, 2)
}

func TestOverloadStoresNothing(t *testing.T) {
	t.Parallel()
	backend := newFake()
	b := setupWith(t, config.Engine{}, noop.Meter{}, backend, time.Millisecond)
	b.store = backend
	for range 2 {
		release, err := b.gate.Acquire(t.Context(), limits.ClassPush)
		require.NoError(t, err)
		defer release()
	}
	_, err := b.svc.Push(t.Context(), tenant, "", []wire.PushItem{item("q", "a", "", "1")})
	require.ErrorIs(t, err, produce.ErrOverloaded)
	require.Empty(t, b.store.calls)
}

func TestDisconnectDoesNotInterruptPush(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	ctx, cancel := context.WithCancel(t.Context())
	b.store.fail = func(call int, _ []store.PushSegment) (bool, error) {
		cancel()
		if call == 1 {
			return false, errAborted
		}
		return true, nil
	}
	rs, err := b.svc.Push(ctx, tenant, "", []wire.PushItem{item("q", "a", "", "1")})
	require.NoError(t, err)
	require.Equal(t, []string{"queued"}, statuses(rs))

	_, err = b.svc.Push(ctx, tenant, "", []wire.PushItem{item("q", "a", "", "1")})
	require.ErrorIs(t, err, context.Canceled, "disconnected before admission")
	require.Len(t, b.stored(t, "q", "a"), 1)
}
