package produce

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/shares"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// busyWait is how long a bundle of locked partitions waits for each lock. Another broker's
	// bundle ends within that time. A partition that is locked for longer is written alone.
	busyWait = 20 * time.Millisecond
	// readWait is how long a bundle waits for the dedup windows of cold partitions.
	readWait = 25 * time.Millisecond
	// maxSplits limits the search for the rejected messages within a request. It suffices to find
	// one bad message in the largest segment, and keeps an error that concerns all messages from
	// being repeated for each. Requests are always separated, at a cost of at most two calls per
	// request and partition.
	maxSplits = 64
)

// writer writes the segments of one bundle.
type writer struct {
	*Fuser
	round  *round.Round // carries the next call; nil once it has been used, or if the writer has none
	ctx    context.Context
	single bool // it writes one partition, so its waits delay no other
	// splits is shared with the writers of segments that have left the bundle.
	splits *atomic.Int32
	reads  dbcall.RetrySeries
}

// write writes segments of different partitions. It returns when all are complete, except those
// that continue alone.
func (w *writer) write(bundle []*pendingSegment) {
	// Another broker's bundle ends within busyWait, so that is worth a wait together. The second call also gets the
	// errors of the segments that the first has skipped.
	locked := w.run(w.run(bundle, store.SkipLocked), store.LockWait(busyWait))
	for _, seg := range locked {
		go w.writeAlone(seg, w.held)
	}
}

// writeAlone writes a segment outside its bundle, so that waiting for its partition delays no other
// partition.
func (w *writer) writeAlone(seg *pendingSegment, tokens *shares.Set) {
	acquire := func(ctx context.Context) (release func(), err error) { return w.acquireAlone(ctx, seg, tokens) }
	alone := &writer{Fuser: w.Fuser, ctx: seg.ctx(), single: true, splits: w.splits}
	if sqlcall.Holding(alone.ctx, acquire, func(ctx context.Context) error {
		alone.ctx = ctx
		alone.run([]*pendingSegment{seg}, seg.timeout())
		return nil
	}) != nil {
		alone.reject(seg, limits.ErrOverloaded) // also if its own deadline passed before that of the admission queue
		alone.complete(seg)
	}
}

// writeBlocked writes a segment whose queue or partition another transaction is creating. Meanwhile the other new
// partitions of the queue stay out of the rounds, each of which would wait for that transaction.
func (w *writer) writeBlocked(seg *pendingSegment) {
	w.blocked.Store(seg.queueKey(), nil)
	defer w.blocked.Delete(seg.queueKey())
	w.writeAlone(seg, w.held)
}

func (w *writer) isBlocked(seg *pendingSegment) bool {
	_, blocked := w.blocked.Load(seg.queueKey())
	return blocked && w.known(seg.partition.Key) == uuid.Nil
}

func (seg *pendingSegment) queueKey() string {
	return string(seg.partition.Tenant[:]) + seg.partition.Queue
}

// acquireAlone acquires a token for a segment that is written alone, and then a slot.
func (f *Fuser) acquireAlone(ctx context.Context, seg *pendingSegment, tokens *shares.Set) (release func(), err error) {
	ctx, cancel := context.WithDeadline(ctx, seg.deadline())
	defer cancel()
	queue := seg.queueKey()
	if err := tokens.Acquire(ctx, queue); err != nil {
		return nil, err
	}
	slot, err := f.Admission.AcquireShared(ctx, limits.ClassPush)
	if err != nil {
		tokens.Release(queue)
		return nil, err
	}
	return func() { slot(); tokens.Release(queue) }, nil
}

// timeout returns how long a segment can wait for its partition. It never equals busyWait, which
// submit treats as a reason to retry.
func (seg *pendingSegment) timeout() store.LockWait {
	return store.LockWait(max(time.Until(seg.deadline()), busyWait+time.Millisecond))
}

// run submits segments until all are complete, except those whose partition is locked for longer
// than wait.
func (w *writer) run(bundle []*pendingSegment, wait store.LockWait) (locked []*pendingSegment) {
	for len(bundle) > 0 {
		again, busy := w.submit(bundle, wait)
		bundle, locked = again, append(locked, busy...)
	}
	return locked
}

// submit retries one bundle until its result is final. It returns the segments that must be
// submitted in another form, and those whose partition is locked.
func (w *writer) submit(bundle []*pendingSegment, wait store.LockWait) (again, locked []*pendingSegment) {
	for attempt := 0; ; attempt++ {
		if bundle = w.prepare(bundle); len(bundle) == 0 {
			return nil, nil
		}
		this := Attempt{Fence: NewFence(), Began: time.Now()}
		results, err := w.call(bundle, wait, this.Fence)
		switch {
		case err == nil:
			return w.apply(bundle, results)
		case wait == store.SkipLocked && sqlcall.Locked(err):
			// Something other than a partition's row was locked, and the error does not say for which segment.
			if half := len(bundle) / 2; half > 0 {
				return nil, append(w.run(bundle[:half:half], wait), w.run(bundle[half:], wait)...)
			}
			go w.writeBlocked(bundle[0])
			return nil, nil
		case wait == store.LockWait(busyWait) && sqlcall.Locked(err):
			for _, seg := range bundle {
				seg.submitted = false // it ended before it wrote anything
			}
			return nil, bundle
		case sqlcall.Suspended(err):
			return w.withoutSuspended(bundle, err), nil
		case sqlcall.MustEncrypt(err):
			for _, seg := range bundle {
				seg.packed, seg.recheck = false, true
			}
		case dbcall.Definite(err):
			if slices.ContainsFunc(bundle, (*pendingSegment).hasAbandoned) {
				continue // a revoked fence must not use up the time of the other requests
			}
		case sqlcall.Ambiguous(err):
			if bundle = w.pause(attempt, bundle, err); len(bundle) > 0 {
				bundle = w.resolve(bundle, this, err)
			}
			continue
		default:
			return nil, w.isolate(bundle, wait, err)
		}
		if bundle = w.pause(attempt, bundle, err); len(bundle) == 0 {
			return nil, nil
		}
	}
}

// prepare packs the segments and attaches their watermarks. A segment that cannot be packed fails. A
// segment leaves the bundle if its segment is oversize, its queue is blocked or its dedup window takes long to load.
func (w *writer) prepare(bundle []*pendingSegment) []*pendingSegment {
	var kept, cold []*pendingSegment
	for _, seg := range bundle {
		switch err := w.pack(seg); {
		case err != nil:
			w.reject(seg, err)
			w.complete(seg)
		case len(seg.messages) == 0:
			w.complete(seg)
		case seg.oversize() && w.single:
			w.inOrder(seg.split(seg.bounds()...))
		case seg.oversize():
			go w.writeAlone(seg, w.apart)
		case !w.single && w.isBlocked(seg):
			go w.writeAlone(seg, w.held)
		case w.tryWatermark(seg):
			kept = append(kept, seg)
		default:
			cold = append(cold, seg)
		}
	}
	if w.single {
		for _, seg := range cold {
			w.loadWatermark(w.ctx, seg)
		}
		return append(kept, cold...)
	}
	marked, cold := w.refresh(cold)
	return slices.Concat(kept, marked, w.read(cold))
}

// refresh reads the states of cold partitions in one query. That gives a watermark to those with few
// ids in their window, which is the usual case in a queue of many partitions.
func (w *writer) refresh(bundle []*pendingSegment) (marked, cold []*pendingSegment) {
	if len(bundle) < 2 {
		return nil, bundle
	}
	keys := make([]Key, len(bundle))
	for i, seg := range bundle {
		keys[i] = seg.partition.Key
	}
	w.Watermarks.Refresh(w.ctx, keys)
	for _, seg := range bundle {
		if w.tryWatermark(seg) {
			marked = append(marked, seg)
		} else {
			cold = append(cold, seg)
		}
	}
	return marked, cold
}

// read loads the dedup windows of cold partitions concurrently. It returns the segments that were
// ready within readWait. The others are written alone once they are ready.
func (w *writer) read(cold []*pendingSegment) (marked []*pendingSegment) {
	if len(cold) == 0 {
		return nil
	}
	done := make(chan *pendingSegment, len(cold))
	for _, seg := range cold {
		go func() {
			w.loadWatermark(w.ctx, seg)
			done <- seg
		}()
	}
	limit := time.NewTimer(readWait)
	defer limit.Stop()
	for len(marked) < len(cold) {
		select {
		case seg := <-done:
			marked = append(marked, seg)
			continue
		case <-limit.C:
		}
		late := len(cold) - len(marked)
		go func() {
			for range late {
				go w.writeAlone(<-done, w.apart)
			}
		}()
		break
	}
	return marked
}

// call submits a bundle under a fence of its own, so that revoking the fence neither fails nor waits for other bundles.
func (w *writer) call(bundle []*pendingSegment, wait store.LockWait, fence int64) ([]store.PushVerdict, error) {
	segments, messages := make([]store.PushSegment, len(bundle)), 0
	for i, seg := range bundle {
		segments[i], seg.submitted, seg.marked = seg.segment, true, false
		messages += seg.segment.Count
	}
	segments[0].Fences = append(slices.Clip(segments[0].Fences), fence)
	began := time.Now()
	oldest := slices.MinFunc(bundle, func(a, b *pendingSegment) int { return a.markedAt.Compare(b.markedAt) })
	ctx := pgdb.UnchangedSince(pgdb.Until(w.ctx, lastDeadline(bundle)), oldest.markedAt)
	results, err := w.send(ctx, bundle, segments, wait)
	w.Calls.Fired(w.ctx, dbcall.Push, messages, time.Since(began))
	w.Calls.Pushed(w.ctx, err)
	if err == nil {
		w.Admission.Commit()
		if len(results) == len(segments) && results[0].Status == store.PushQueued {
			w.Stored(store.KnownPush{PartitionID: results[0].PartitionID, LastOffset: results[0].BaseOffset + int64(segments[0].Count) - 1})
		}
	}
	if sqlcall.Ambiguous(err) {
		for _, seg := range bundle {
			for _, m := range seg.messages {
				m.Fence = fence
			}
		}
	}
	w.metrics.call(w.ctx, segments, err)
	return results, err
}

// send makes the call of a bundle: in the round if that is still open, and otherwise in a transaction of its own.
func (w *writer) send(ctx context.Context, bundle []*pendingSegment, segments []store.PushSegment, wait store.LockWait) (results []store.PushVerdict, err error) {
	if w.Watch != nil {
		done := w.Watch(ctx)
		defer func() { done(err) }()
	}
	spans := spansOf(bundle)
	if r := w.round; r != nil {
		w.round = nil
		results, err = r.Commit(ctx, segments, spans)
		for i := 0; err == nil && i < min(len(results), len(bundle)); i++ {
			if results[i].Status == store.PushQueued {
				bundle[i].claimedBy = r.ClaimedBy(results[i].PartitionID)
			}
		}
		return results, err
	}
	ctx, span := startFlush(ctx, spans, segments)
	defer span.End()
	if wait == store.SkipLocked {
		work := round.Work{Segments: segments}
		err = w.Rounds.Store.Commit(ctx, &work) // unlike PushBundle, it limits the wait for a new partition
		results = work.Verdicts
	} else {
		results, err = w.Store.PushBundle(ctx, segments, wait)
	}
	dbcall.FailSpan(ctx, err)
	return results, err
}

// pause waits before a retry and returns the segments that still have time for one.
func (w *writer) pause(attempt int, bundle []*pendingSegment, cause error) []*pendingSegment {
	more := len(bundle) > 0 && dbcall.Pause(w.ctx, attempt, lastDeadline(bundle))
	now := time.Now()
	kept := bundle[:0:0]
	for _, seg := range bundle {
		if more && seg.expire(now, cause) {
			kept = append(kept, seg)
			continue
		}
		w.reject(seg, cause)
		w.complete(seg)
	}
	return kept
}

// withoutSuspended fails the segments of the tenant that cause names, and returns the others.
func (w *writer) withoutSuspended(bundle []*pendingSegment, cause error) (others []*pendingSegment) {
	tenant, _ := sqlcall.SuspendedTenant(cause)
	for _, seg := range bundle {
		if seg.partition.Tenant != tenant {
			others = append(others, seg)
			continue
		}
		seg.fail(cause)
		w.complete(seg)
	}
	return others
}

// isolate handles a permanent error, so that one bad message does not fail the others. It returns
// the segments whose partition is locked for longer than wait.
//
// A segment is split only outside its bundle. There no piece is postponed for a locked or cold
// partition, so no piece is overtaken by the next.
func (w *writer) isolate(bundle []*pendingSegment, wait store.LockWait, cause error) (locked []*pendingSegment) {
	for _, seg := range bundle {
		seg.generatedIDs = false
	}
	one, half := bundle[0], len(bundle)/2
	switch {
	case half == 0 && len(one.messages) == 1, oneRequest(bundle) && w.splits.Add(1) > maxSplits:
		for _, seg := range bundle {
			w.reject(seg, cause)
		}
		w.complete(bundle...)
	case half > 0:
		return append(w.run(bundle[:half], wait), w.run(bundle[half:], wait)...)
	case !w.single:
		go w.writeAlone(one, w.apart)
	default:
		w.inOrder(one.split(one.middle()))
	}
	return nil
}

// inOrder writes the pieces of a segment one after the other. The pieces of one request stop at a
// failure that no message caused, so that the messages which the producer sends again are not
// overtaken.
func (w *writer) inOrder(pieces []*pendingSegment) {
	together := oneRequest(pieces)
	for len(pieces) > 0 {
		seg := pieces[0]
		messages := slices.Clone(seg.messages) // the segment drops its finished messages
		w.run([]*pendingSegment{seg}, seg.timeout())
		if pieces = pieces[1:]; len(pieces) == 0 || !together {
			continue
		}
		if i := slices.IndexFunc(messages, (*Message).retryable); i >= 0 {
			for _, rest := range pieces {
				w.reject(rest, messages[i].Err)
			}
			w.complete(pieces...)
			return
		}
	}
}

// retryable reports whether a message failed but may be stored when it is sent again.
func (m *Message) retryable() bool {
	return m.Outcome == Failed && (sqlcall.Classify(m.Err) != sqlcall.Permanent || sqlcall.Suspended(m.Err))
}

// reject fails the remaining messages of a segment, which are not stored or not known to be stored.
func (w *writer) reject(seg *pendingSegment, err error) {
	if w.ctx.Err() != nil { // the caller has abandoned the push and reports the reason
		seg.fail(err)
		return
	}
	w.failures.Do(func() {
		w.Logger.ErrorContext(w.ctx, "push failed", slog.String(logging.KeyTenant, seg.partition.Tenant.String()), slog.String(logging.KeyQueue, seg.partition.Queue),
			slog.String(logging.KeyPartition, seg.partition.Partition), slog.Int(logging.KeyCount, len(seg.messages)), logging.Err(err))
	})
	seg.fail(err)
}

// complete completes segments. It releases their partitions first, so that later parts can proceed, and
// then finishes the requests.
func (w *writer) complete(bundle ...*pendingSegment) {
	over := bundle[:0:0]
	for _, seg := range bundle {
		if seg.root.open--; seg.root.open == 0 {
			over = append(over, seg.root)
		}
	}
	w.queue.complete(over)
	w.queue.start()
	for _, seg := range over {
		seg.settle()
	}
}
