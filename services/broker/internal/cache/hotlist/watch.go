package hotlist

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
)

// watches looks after those who found nothing and wait.
func (l *List) watches(ctx context.Context) {
	every(ctx, WatchTick, nil, func(ctx context.Context) time.Duration {
		if err := l.Look(ctx); err != nil && ctx.Err() == nil {
			l.deps.Logger.WarnContext(ctx, "hot list could not watch for new work and will try again",
				slog.String(logging.KeyComponent, component), logging.Err(err))
		}
		return 0
	})
}

// Look marks the partitions written lately of the rings that somebody waits for. The watch does
// so at intervals; others call it when they know that it is worth it. For rings that have
// missed a look, since it failed or nobody waited, it goes back as far as their last one.
func (l *List) Look(ctx context.Context) error {
	if l == nil {
		return nil
	}
	var steady, behind []*ring
	now, longest := l.now(), time.Duration(0)
	for _, r := range l.rings() {
		switch gap := time.Duration(now - r.watched.Load()); {
		case !r.awaited(now):
		case gap < WatchTick*3/2:
			steady = append(steady, r)
		default:
			behind, longest = append(behind, r), max(longest, gap)
		}
	}
	return errors.Join(l.watch(ctx, steady, WatchSpan), l.watch(ctx, behind, min(longest+WatchSpan-WatchTick, watchSpanMax)))
}

// watch marks the partitions of some rings that were written within a span.
func (l *List) watch(ctx context.Context, rings []*ring, span time.Duration) error {
	var problems []error
	for some := range slices.Chunk(rings, watchBatch) {
		problems = append(problems, l.watchSome(ctx, some, span))
	}
	return errors.Join(problems...)
}

func (l *List) watchSome(ctx context.Context, rings []*ring, span time.Duration) error {
	asked, doubts := make([]store.HotlistRing, len(rings)), make([][]string, len(rings))
	for i, r := range rings {
		asked[i], doubts[i] = store.HotlistRing{Tenant: r.queue.tenant, Queue: r.queue.queue, Group: r.group}, r.takeDoubts()
	}
	now := l.now()
	sights, err := l.deps.Store.HotlistWatch(ctx, asked, doubts, span, watchLimit)
	if err != nil {
		for i, r := range rings {
			if len(doubts[i]) > 0 {
				r.oweWalk()
			}
		}
		return err
	}
	for i := range sights {
		err = errors.Join(err, rings[i].see(ctx, &sights[i], now))
	}
	return err
}

// see does what the hints would have done that tell of a sight, which was asked for at a time.
func (r *ring) see(ctx context.Context, s *store.HotlistSight, asked int64) (err error) {
	q := r.queue
	r.watched.Store(asked)
	if replaced := s.Age > 0 && int64(s.Age) < asked-r.born; replaced || !s.Registered {
		// The group that the ring was made for is deleted. An empty ring would keep the pops
		// of the next one from their first contact, and from its backlog.
		q.dropGroup(r.group)
		return nil
	}
	if o := q.options(); o.delay != nanoseconds(s.DelayedProcessing) || o.window != nanoseconds(s.WindowBuffer) {
		q.distrust()
		err = q.refresh(ctx) // here: the floor may be busy with a long walk
	}
	if at := s.MovedAt.UnixMicro(); !s.MovedAt.IsZero() && r.moved.Swap(at) != at {
		q.turned(r.group)
	}
	if r.absorb(s.Lanes, row) < len(s.Lanes) || len(s.Lanes) >= watchLimit && !r.walk.walking() {
		r.oweWalk()
	}
	return err
}

// oweWalk has a walk find what the watch cannot.
func (r *ring) oweWalk() {
	r.walk.owe()
	kick(r.queue.list.floor)
}

// doubt notes that a slot was cleared on the word of a peer. That may be late, and be about
// an earlier lease: the watch is going to ask.
func (s *sub) doubt(i int32) {
	if x := s.slots.at(i); !x.is(doubted) {
		x.flags |= doubted
		s.doubts = append(s.doubts, i)
	}
}

// takeDoubts names the partitions that were doubted since the last call, and are idle still.
func (r *ring) takeDoubts() (names []string) {
	r.queue.mu.RLock()
	defer r.queue.mu.RUnlock()
	if r.dropped.Load() {
		return nil
	}
	for shard := range r.subs {
		s := &r.subs[shard]
		s.mu.Lock()
		for _, i := range s.doubts {
			x := s.slots.at(i)
			x.flags &^= doubted
			if x.state == idle && len(names) <= doubtsMax {
				names = append(names, r.queue.table.name(s.partition(i)))
			}
		}
		s.doubts = nil
		s.mu.Unlock()
	}
	if r.unnamed.Swap(false) || len(names) > doubtsMax {
		r.oweWalk()
		return nil
	}
	return names
}

// unname notes that the number of a partition is given back: should the partition be doubted, the
// watch cannot ask for it any more.
func (r *ring) unname(partition int32) {
	s, i := r.sub(partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	if i < s.slots.n && s.slots.at(i).is(doubted) {
		r.unnamed.Store(true)
	}
}
