package dedup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/queenmq/queen/services/internal/store"
)

var errDown = errors.New("no database")

// clock is a fake clock that the test advances.
type clock struct {
	mu  sync.Mutex
	now time.Time
}

func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *clock) pass(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

type fakeRow struct {
	base, end int64
	at        time.Time
	hashes    []byte
}

type fakePartition struct {
	id   uuid.UUID
	last int64
	rows []fakeRow
}

// fakeStore is an in-memory sidecar that records its reads.
type fakeStore struct {
	clock *clock

	mu         sync.Mutex
	windows    map[string]int
	partitions map[Partition]*fakePartition
	reads      []string // "state", "page" or "rows"
	pages      []int64  // the offset after which each page started
	named      int      // number of rows requested by base offset
	err        error
	// onRead is called before each read with its kind, and with no lock held.
	onRead func(kind string)
}

func (f *fakeStore) begin(kind string) error {
	f.mu.Lock()
	hook, err := f.onRead, f.err
	f.reads = append(f.reads, kind)
	f.mu.Unlock()
	if hook != nil {
		hook(kind)
	}
	return err
}

func (f *fakeStore) DedupStates(_ context.Context, queries []store.DedupQuery, slack, maxOffsets int) (states []*store.DedupState, err error) {
	if err := f.begin("state"); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, q := range queries {
		states = append(states, f.withRows(f.state(q, slack), q.Verified, maxOffsets))
	}
	return states, nil
}

func (f *fakeStore) withRows(l *store.LaneState, after int64, maxOffsets int) *store.DedupState {
	if l == nil {
		return nil
	}
	s := &store.DedupState{LaneState: *l}
	if l.Start != store.NoStart {
		after = l.Start - 1
	}
	if gap := l.Last - after; l.Window > 0 && gap >= 1 && gap <= int64(maxOffsets) {
		s.Rows = new(f.page(l.PartitionID, after, maxOffsets))
	}
	return s
}

func (f *fakeStore) state(q store.DedupQuery, slack int) *store.LaneState {
	secs, ok := f.windows[q.Queue]
	if !ok {
		return nil
	}
	l := f.partitions[Partition{q.Tenant, q.Queue, q.Partition}]
	if l == nil {
		return &store.LaneState{Window: secs, Last: -1, Start: store.NoStart}
	}
	s := store.LaneState{Window: secs, PartitionID: l.id, Last: l.last, Start: store.NoStart}
	if secs > 0 && (q.Known != l.id || secs > q.Window) {
		s.Start = l.last + 1
		since := f.clock.Now().Add(-time.Duration(secs+slack) * time.Second)
		for _, r := range slices.Backward(l.rows) {
			if !r.at.Before(since) {
				s.Start = r.base
			}
		}
	}
	return &s
}

func (f *fakeStore) partition(id uuid.UUID) *fakePartition {
	for _, l := range f.partitions {
		if l.id == id {
			return l
		}
	}
	return &fakePartition{}
}

func (f *fakeStore) SidecarPage(ctx context.Context, id uuid.UUID, after int64, maxOffsets int) (store.Sidecar, error) {
	if err := errors.Join(f.begin("page"), ctx.Err()); err != nil {
		return store.Sidecar{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pages = append(f.pages, after)
	return f.page(id, after, maxOffsets), nil
}

func (f *fakeStore) page(id uuid.UUID, after int64, maxOffsets int) (p store.Sidecar) {
	for _, r := range f.partition(id).rows {
		if r.base > after && (len(p.Bases) == 0 || r.base < p.Bases[0]+int64(maxOffsets)) {
			p.Bases, p.Ends, p.Newest = append(p.Bases, r.base), append(p.Ends, r.end), r.at
			p.Hashes = append(p.Hashes, r.hashes...)
		}
	}
	return p
}

func (f *fakeStore) SidecarRows(ctx context.Context, id uuid.UUID, bases []int64) (store.Sidecar, error) {
	if err := errors.Join(f.begin("rows"), ctx.Err()); err != nil {
		return store.Sidecar{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.named += len(bases)
	asked := make(map[int64]bool, len(bases))
	for _, base := range bases {
		asked[base] = true
	}
	var p store.Sidecar
	for _, r := range f.partition(id).rows {
		if asked[r.base] {
			p.Bases, p.Ends = append(p.Bases, r.base), append(p.Ends, r.end)
			p.Hashes = append(p.Hashes, r.hashes...)
		}
	}
	return p, nil
}

// write stores a segment without notifying the cache, as another broker would.
func (f *fakeStore) write(partition Partition, hashes []byte) fakeRow {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.partitions[partition]
	if l == nil {
		l = &fakePartition{id: uuid.New(), last: -1}
		f.partitions[partition] = l
		if _, ok := f.windows[partition.Queue]; !ok {
			f.windows[partition.Queue] = 3600
		}
	}
	r := fakeRow{base: l.last + 1, end: l.last + int64(len(hashes)/hashSize), at: f.clock.Now(), hashes: bytes.Clone(hashes)}
	l.rows, l.last = append(l.rows, r), r.end
	return r
}

func (f *fakeStore) id(partition Partition) uuid.UUID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.partitions[partition].id
}

func (f *fakeStore) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// takeReads returns the kinds of the reads since the last call.
func (f *fakeStore) takeReads() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.reads
	f.reads = nil
	return r
}

// fixture is a Cache with a fake store and clock.
type fixture struct {
	*Cache
	clock  *clock
	store  *fakeStore
	reader *sdk.ManualReader
	log    *bytes.Buffer
}

var partition = Partition{Tenant: store.DefaultTenant(), Queue: "orders", Partition: "a"}

func setup(t testing.TB, cfg Config) *fixture {
	t.Helper()
	b := &fixture{clock: &clock{now: time.Unix(1_700_000_000, 0)}, reader: sdk.NewManualReader(), log: &bytes.Buffer{}}
	b.store = &fakeStore{clock: b.clock, windows: make(map[string]int), partitions: make(map[Partition]*fakePartition)}
	if cfg.Bytes == 0 {
		cfg.Bytes = 64 << 20
	}
	cfg.Wait = cmp.Or(cfg.Wait, time.Minute) // real time, so allow for a busy machine
	var err error
	b.Cache, err = New(cfg, Deps{
		Store: b.store, Meter: sdk.NewMeterProvider(sdk.WithReader(b.reader)).Meter("test"),
		Logger: slog.New(slog.NewTextHandler(b.log, nil)), Now: b.clock.Now,
	})
	require.NoError(t, err)
	return b
}

// push stores a segment and notifies the cache, as the broker does.
func (b *fixture) push(l Partition, hashes []byte) fakeRow {
	r := b.store.write(l, hashes)
	b.Wrote(l, b.store.id(l), r.base, r.at, hashes)
	return r
}

// warm creates a partition of n ids and loads it into the cache.
func (b *fixture) warm(t testing.TB, l Partition, n int) {
	t.Helper()
	b.store.write(l, random(n))
	b.Mark(t.Context(), l, random(1))
	require.EqualValues(t, n-1, b.Mark(t.Context(), l, random(1)).Verified)
	b.store.takeReads()
}

func (b *fixture) metric(t *testing.T, name string) int64 {
	t.Helper()
	var rm metricdata.ResourceMetrics
	require.NoError(t, b.reader.Collect(t.Context(), &rm))
	for _, s := range rm.ScopeMetrics {
		for _, m := range s.Metrics {
			if m.Name != name {
				continue
			}
			switch d := m.Data.(type) {
			case metricdata.Sum[int64]:
				return d.DataPoints[0].Value
			case metricdata.Gauge[int64]:
				return d.DataPoints[0].Value
			}
		}
	}
	return 0
}

// charged returns the sum of the bytes charged for each entry.
func (b *fixture) charged() (sum int64) {
	for _, l := range b.known(func(Partition) bool { return true }) {
		e := b.find(l)
		e.mu.Lock()
		sum += e.charged
		e.mu.Unlock()
	}
	return sum
}
