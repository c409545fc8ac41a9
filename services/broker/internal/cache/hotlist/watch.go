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

// watchLoop runs the watch query once per WatchTick.
func (l *List) watchLoop(ctx context.Context) {
	every(ctx, WatchTick, nil, func(ctx context.Context) time.Duration {
		if err := l.Poll(ctx); err != nil && ctx.Err() == nil {
			l.deps.Logger.WarnContext(ctx, "hot list could not watch for new work and will try again",
				slog.String(logging.KeyComponent, component), logging.Err(err))
		}
		return 0
	})
}

// Poll runs the watch query, which marks the recently written partitions of all rings with waiting
// pops. Callers that expect new messages may call it between ticks. For a ring that missed a run,
// because the query failed or no pop was waiting, it reads back to the ring's last run.
func (l *List) Poll(ctx context.Context) error {
	if l == nil {
		return nil
	}
	var steady, behind []*ring
	now, longest := l.now(), time.Duration(0)
	for _, r := range l.rings() {
		switch gap := time.Duration(now - r.watched.Load()); {
		case !r.hasWaiters(now):
		case gap < WatchTick*3/2:
			steady = append(steady, r)
		default:
			behind, longest = append(behind, r), max(longest, gap)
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
	asked := make([]store.HotlistRing, len(rings))
	for i, r := range rings {
		asked[i] = r.key()
	}
	now := l.now()
	results, err := l.deps.Store.HotlistWatchExcept(ctx, asked, l.known.since(now-int64(span)), span, watchLimit, lookAhead(l.cfg.Reseed))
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
	kick(r.queue.list.rescanKick)
}
