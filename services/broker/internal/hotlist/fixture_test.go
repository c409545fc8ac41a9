package hotlist

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

var tenant = uuid.UUID{15: 1}

// fixture is a List with a fake clock, store and waker.
type fixture struct {
	*List
	t     testing.TB
	store *fakeStore
	waker *fakeWaker

	mu    sync.Mutex
	clock time.Time
}

func setup(t testing.TB, cfg config.Hotlist) *fixture {
	b := &fixture{t: t, store: &fakeStore{settings: map[string]queues.QueueSettings{}, partitions: map[string][]store.PartitionRef{}}, waker: &fakeWaker{}}
	b.clock = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	l := New(brokertest.Defaults(cfg), Deps{
		Store: b.store, Settings: queues.NewSettings(queues.SettingsConfig{Now: b.now}, b.store), Waker: b.waker, Meter: noop.Meter{}, Logger: logtest.New(t), Now: b.now,
	})
	b.List = l
	return b
}

func (b *fixture) now() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.clock
}

func (b *fixture) advance(d time.Duration) {
	b.mu.Lock()
	b.clock = b.clock.Add(d)
	b.mu.Unlock()
}

// pass advances the clock and then runs a tick if one is due.
func (b *fixture) pass(d time.Duration) {
	b.advance(d)
	if p := b.nextTick.Load(); p != 0 && p <= b.List.now() {
		b.tick()
	}
}

// reseed creates or rescans the ring of group g on queue q.
func (b *fixture) reseed() {
	b.t.Helper()
	require.NoError(b.t, b.Reseed(b.t.Context(), tenant, "q", "g"))
}

func (b *fixture) queueOf() *queue { return b.queue(tenant, "q") }

func (b *fixture) ringOf() *ring { return b.queueOf().find("g") }

// slotOf returns a copy of a partition's slot.
func (b *fixture) slotOf(partition string) slot {
	b.t.Helper()
	q := b.queueOf()
	q.mu.RLock()
	number, ok := q.table.lookup(partition)
	q.mu.RUnlock()
	if !ok {
		return slot{}
	}
	s, i := &b.ringOf().set, number
	s.mu.Lock()
	defer s.mu.Unlock()
	return *s.slot(i)
}

func (b *fixture) stateOf(partition string) state { return b.slotOf(partition).state }

// due returns the time until a parked partition is due.
func (b *fixture) due(partition string) time.Duration {
	b.t.Helper()
	x := b.slotOf(partition)
	require.Equal(b.t, wheel, x.state)
	return time.Duration(x.at - b.List.now())
}

// poll watches the rings as if every queue had changed.
func (b *fixture) poll() error {
	return b.Watch(b.t.Context(), func(uuid.UUID, string) bool { return true }, true)
}

// take checks out k partitions.
func (b *fixture) take(k int) *Checkout {
	b.t.Helper()
	c, state := b.Checkout(tenant, "q", "g", k, 1<<20, nil)
	require.Equal(b.t, Served, state)
	return c
}

// result checks out one partition and returns it with the given result.
func (b *fixture) result(v Result) {
	b.t.Helper()
	c := b.take(1)
	require.Equal(b.t, []string{v.Partition}, c.Partitions())
	c.Return([]Result{v})
}

// check verifies that lists, heaps and counters agree with the slots.
func (b *fixture) check() {
	b.t.Helper()
	for _, r := range b.rings() {
		listed, holds := 0, 0
		s := &r.set
		s.mu.Lock()
		var count [states]int
		for j := range s.slots.n {
			x := s.slots.at(j)
			count[x.state]++
			if x.isHeld() {
				holds++
			}
			if x.state == wheel {
				require.True(b.t, slices.Contains(s.heap, heapEntry{x.at, j}), "a parked slot is in the heap")
				require.True(b.t, r.armed.Load())
			}
		}
		n, lists := 0, []readyList{s.ready}
		if s.shares != nil {
			active := 0
			for _, share := range s.shares.byName {
				require.Equal(b.t, share.head != none && share.hold == nil, share.index != none, "a share waits for its turn while it can be served")
				if share.hold != nil {
					listed, holds = listed-int(share.ready), holds+1
				}
				lists, active = append(lists, share.readyList), active+int(share.slots)
			}
			require.Equal(b.t, count[ready]+count[wheel]+count[inflight], active)
		}
		for _, list := range lists {
			prev := int32(none)
			for j := list.head; j != none; j = s.slots.at(j).next {
				require.Equal(b.t, ready, s.slots.at(j).state)
				require.Equal(b.t, prev, s.slots.at(j).prev)
				prev = j
				n++
			}
			require.Equal(b.t, list.tail, prev)
		}
		require.Equal(b.t, count[ready], n)
		for st := ready; st < states; st++ {
			require.Equal(b.t, count[st], s.count[st])
		}
		listed += n
		s.mu.Unlock()
		require.Equal(b.t, int64(listed), r.ready.Load())
		require.Equal(b.t, int64(holds), r.held.Load())
	}
}

// fakeWaker records wakes.
type fakeWaker struct {
	mu         sync.Mutex
	partitions []string
	woken      chan struct{} // if set, signalled on every wake
}

func (w *fakeWaker) Free(tenant uuid.UUID, queue, _ string) { w.Wake(tenant, queue, "freed") }

func (w *fakeWaker) Wake(_ uuid.UUID, _, partition string) {
	w.mu.Lock()
	w.partitions = append(w.partitions, partition)
	w.mu.Unlock()
	if w.woken != nil {
		select {
		case w.woken <- struct{}{}:
		default:
		}
	}
}

// fakeStore returns the partitions that the test has set.
type fakeStore struct {
	mu         sync.Mutex
	settings   map[string]queues.QueueSettings
	fairness   queues.Fairness
	partitions map[string][]store.PartitionRef // by queue and group
	recent     map[string][]store.PartitionRef
	age        time.Duration // age of the group's subscription
	moved      time.Time
	waits      store.Waits
	paused     time.Duration
	err        error
	pages      int
	shared     int // calls of PendingRings
	watches    []time.Duration
	known      []store.KnownPush // of the last watch query
	reads      int               // number of settings reads
	onPage     func(after uuid.UUID)
}

func (f *fakeStore) PendingRings(_ context.Context, rings []store.HotlistRing, _ int) (positions []int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.shared++
	for i, r := range rings {
		if len(f.partitions[r.Queue+"/"+r.Group]) > 0 {
			positions = append(positions, i)
		}
	}
	return positions, f.err
}

func (*fakeStore) HotlistUnleased(context.Context, []store.LaneGroup) ([]int, error) {
	return nil, nil
}

func (f *fakeStore) QueueSettings(_ context.Context, _ uuid.UUID, queue string) (queues.Stored, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads++
	s, ok := f.settings[queue]
	return queues.Stored{QueueSettings: s, Fairness: f.fairness}, ok, f.err
}

func (f *fakeStore) HotlistRescan(ctx context.Context, r store.HotlistRing, after uuid.UUID, limit int, _ time.Duration) ([]store.PartitionRef, store.Waits, error) {
	f.mu.Lock()
	onPage := f.onPage
	f.mu.Unlock()
	if onPage != nil {
		onPage(after)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pages++
	if f.err != nil || ctx.Err() != nil {
		return nil, nil, cmpOr(f.err, ctx.Err())
	}
	all := f.partitions[r.Queue+"/"+r.Group]
	i, _ := slices.BinarySearchFunc(all, after, func(r store.PartitionRef, id uuid.UUID) int { return bytes.Compare(r.ID[:], id[:]) })
	if i < len(all) && all[i].ID == after {
		i++
	}
	return slices.Clone(all[i:min(i+limit, len(all))]), f.waits, nil
}

func cmpOr(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

func (f *fakeStore) HotlistWatch(_ context.Context, rings []store.HotlistRing, known []store.KnownPush, within time.Duration, limit int, _ time.Duration) ([]store.HotlistSight, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watches, f.known = append(f.watches, within), known
	results := make([]store.HotlistSight, len(rings))
	for i, r := range rings {
		refs, o := f.recent[r.Queue+"/"+r.Group], f.settings[r.Queue]
		refs = slices.Clone(refs[:min(limit, len(refs))])
		results[i] = store.HotlistSight{
			Registered: true, Age: f.age, MovedAt: f.moved, DelayedProcessing: o.DelayedProcessing, WindowBuffer: o.WindowBuffer,
			Lanes: refs, Waits: f.waits, PausedFor: f.paused,
		}
	}
	return results, f.err
}

// list sets the pending partitions of queue q and group g.
func (f *fakeStore) list(names ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	refs := make([]store.PartitionRef, len(names))
	for i, name := range names {
		refs[i] = store.PartitionRef{ID: idOf(name), Name: name}
	}
	slices.SortFunc(refs, func(a, b store.PartitionRef) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	f.partitions["q/g"] = refs
}

func idOf(name string) uuid.UUID { return uuid.NewSHA1(uuid.NameSpaceOID, []byte(name)) }

func (w *fakeWaker) take() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	partitions := w.partitions
	w.partitions = nil
	return partitions
}

var rescanEvery = brokertest.Defaults(config.Hotlist{}).Reseed
