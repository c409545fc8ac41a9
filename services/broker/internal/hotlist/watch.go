package hotlist

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// Watched reports whether any ring has waiting pops.
func (l *List) Watched() bool {
	now := l.now()
	return slices.ContainsFunc(l.rings(), func(r *ring) bool { return r.hasWaiters(now) })
}

// Watch runs the watch query, which marks the recently written partitions, for the rings that have waiting pops and whose
// queue has changed. With complete, changed covers all that has happened since the last such call, which comes every
// WatchTick. A ring that missed one, because it failed or no pop was waiting, is then read back to its last.
func (l *List) Watch(ctx context.Context, changed func(tenant uuid.UUID, queue string) bool, complete bool) error {
	var steady, behind []*ring
	now, longest := l.now(), time.Duration(0)
	for _, r := range l.rings() {
		switch gap := time.Duration(now - r.watched.Load()); {
		case !r.hasWaiters(now):
		case gap >= WatchTick*3/2:
			behind, longest = append(behind, r), max(longest, gap)
		case changed(r.queue.tenant, r.queue.queue), complete && !r.checked.Load():
			steady = append(steady, r)
		case complete:
			r.watched.Store(now)
		}
	}
	return errors.Join(l.watch(ctx, steady, WatchSpan), l.watch(ctx, behind, min(longest+WatchSpan-WatchTick, watchSpanMax)))
}

// watch marks the partitions of the given rings that were written within span.
func (l *List) watch(ctx context.Context, rings []*ring, span time.Duration) error {
	var problems []error
	for some := range slices.Chunk(rings, watchBatch) {
		problems = append(problems, l.watchSome(ctx, some, span))
	}
	return errors.Join(problems...)
}

func (l *List) watchSome(ctx context.Context, rings []*ring, span time.Duration) error {
	now := l.now()
	results, err := l.deps.Store.HotlistWatch(ctx, keysOf(rings), l.Known(span), span, watchLimit, lookAhead(l.cfg.Reseed))
	if err != nil {
		return err
	}
	for i := range results {
		err = errors.Join(err, rings[i].applyWatch(ctx, &results[i], now))
	}
	return err
}

// applyWatch applies the result of a watch query that was sent at the time asked. It has the same
// effect as the hints that may have been lost.
func (r *ring) applyWatch(ctx context.Context, s *store.HotlistSight, asked int64) (err error) {
	q := r.queue
	r.watched.Store(asked)
	r.checked.Store(true)
	if replaced := s.Age > 0 && int64(s.Age) < asked-r.createdAt; replaced || !s.Registered {
		// The ring's group was deleted. An empty ring would keep the pops of a new group of the
		// same name from registering it in SQL, and so from seeing its backlog.
		q.dropGroup(r.group)
		return nil
	}
	if o := q.options(); o.delay != nanoseconds(s.DelayedProcessing) || o.window != nanoseconds(s.WindowBuffer) {
		q.invalidateSettings()
		err = q.refresh(ctx) // reload here, because rescanLoop may be busy for a long time
	}
	if at := s.MovedAt.UnixMicro(); !s.MovedAt.IsZero() && r.moved.Swap(at) != at {
		q.requestRepair(r.group)
	}
	r.setPause(s.PausedFor)
	if r.markRows(s.Lanes, s.Waits, row) < len(s.Lanes) || len(s.Lanes) >= watchLimit && !r.rescan.inProgress() {
		r.requestRescan()
	}
	return err
}

// requestRescan schedules a rescan for changes that the watch query cannot cover.
func (r *ring) requestRescan() {
	r.rescan.request()
	wakeup.Send(r.queue.list.rescanKick)
}

// knownMax limits the pushes that are remembered. A push that is forgotten only costs the watch query its lookups.
const knownMax = 8192

// knownMargin covers the time by which a poll is late.
const knownMargin = 250 * time.Millisecond

// knownPushes holds this broker's pushes of about the last WatchSpan, oldest first.
type knownPushes struct {
	mu     sync.Mutex // protects the fields below; never held with another lock
	pushes []store.KnownPush
	times  []int64
}

// Stored records a push whose messages the caller announces, so that the watch query leaves it out. The query
// would otherwise look up every partition of it, and cause an empty claim for those that are consumed meanwhile.
func (l *List) Stored(push store.KnownPush) {
	k := &l.known
	k.mu.Lock()
	defer k.mu.Unlock()
	now := l.now()
	old, _ := slices.BinarySearch(k.times, now-int64(WatchSpan+knownMargin))
	old = max(old, len(k.times)+1-knownMax)
	k.pushes, k.times = append(k.pushes[old:], push), append(k.times[old:], now)
}

// Known returns the pushes that were recorded within a time.
func (l *List) Known(within time.Duration) []store.KnownPush {
	k := &l.known
	k.mu.Lock()
	defer k.mu.Unlock()
	first, _ := slices.BinarySearch(k.times, l.now()-int64(within))
	return slices.Clone(k.pushes[first:])
}
