package pushfusion

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/dbcall/ambiguous"
	"github.com/queenmq/queen/services/broker/internal/fusion/round"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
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

// writer writes the batches of one bundle.
type writer struct {
	*Fuser
	round  *round.Round // carries the next call; nil once it has been used, or if the writer has none
	ctx    context.Context
	single bool // it writes one partition, so its waits delay no other
	// splits is shared with the writers of batches that have left the bundle.
	splits *atomic.Int32
	reads  dbcall.RetrySeries
}

// bundle writes batches of different partitions. It returns when all are complete, except those
// that continue alone.
func (w *writer) bundle(batches []*batch) {
	// Another broker's bundle ends within busyWait, so that is worth a wait together. The second call also gets the
	// errors of the batches that the first has skipped.
	held := w.run(w.run(batches, store.SkipLocked), store.LockWait(busyWait))
	for _, pb := range held {
		go w.writeAlone(pb, w.held)
	}
}

// writeAlone writes a batch outside its bundle, so that waiting for its partition delays no other
// partition.
func (w *writer) writeAlone(pb *batch, places chan struct{}) {
	alone := &writer{Fuser: w.Fuser, ctx: pb.ctx(), single: true, splits: w.splits}
	ctx, cancel := context.WithDeadline(alone.ctx, pb.deadline())
	defer cancel()
	release, err := w.acquireAlone(ctx, places)
	if err != nil {
		alone.reject(pb, ErrOverloaded) // also if its own deadline passed before that of the admission queue
		alone.complete(pb)
	} else {
		alone.run([]*batch{pb}, pb.timeout())
		release()
	}
}

// acquireAlone acquires a token for a partition that is written alone, and then a slot.
func (f *Fuser) acquireAlone(ctx context.Context, places chan struct{}) (release func(), err error) {
	select {
	case places <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	slot, err := f.Admission.AcquireShared(ctx, admission.Push)
	if err != nil {
		<-places
		return nil, err
	}
	return func() { slot(); <-places }, nil
}

// timeout returns how long a batch can wait for its partition. It never equals busyWait, which
// submit treats as a reason to retry.
func (pb *batch) timeout() store.LockWait {
	return store.LockWait(max(time.Until(pb.deadline()), busyWait+time.Millisecond))
}

// run submits batches until all are complete, except those whose partition is locked for longer
// than wait.
func (w *writer) run(batches []*batch, wait store.LockWait) (held []*batch) {
	for len(batches) > 0 {
		again, busy := w.submit(batches, wait)
		batches, held = again, append(held, busy...)
	}
	return held
}

// submit retries one bundle until its result is final. It returns the batches that must be
// submitted in another form, and those whose partition is locked.
func (w *writer) submit(batches []*batch, wait store.LockWait) (again, held []*batch) {
	for attempt := 0; ; attempt++ {
		if batches = w.prepare(batches); len(batches) == 0 {
			return nil, nil
		}
		this := Attempt{Fence: ambiguous.NewFence(), Began: time.Now()}
		results, err := w.call(batches, wait, this.Fence)
		switch {
		case err == nil:
			return w.apply(batches, results)
		case wait == store.SkipLocked && store.Locked(err):
			// Something other than a partition's row was locked, and the error does not say for which batch.
			if half := len(batches) / 2; half > 0 {
				batches = append(w.run(batches[:half:half], wait), w.run(batches[half:], wait)...)
			}
			return nil, batches
		case wait == store.LockWait(busyWait) && store.Locked(err):
			for _, pb := range batches {
				pb.submitted = false // it ended before it wrote anything
			}
			return nil, batches
		case store.Suspended(err):
			return w.withoutSuspended(batches, err), nil
		case store.MustEncrypt(err):
			for _, pb := range batches {
				pb.packed, pb.recheck = false, true
			}
		case dbcall.Definite(err):
			if slices.ContainsFunc(batches, (*batch).hasAbandoned) {
				continue // a revoked fence must not use up the time of the other requests
			}
		case store.Ambiguous(err):
			if batches = w.pause(attempt, batches, err); len(batches) > 0 {
				batches = w.resolve(batches, this, err)
			}
			continue
		default:
			return nil, w.isolate(batches, wait, err)
		}
		if batches = w.pause(attempt, batches, err); len(batches) == 0 {
			return nil, nil
		}
	}
}

// prepare packs the batches and attaches their watermarks. A batch that cannot be packed fails. A
// batch leaves the bundle if its segment is oversize or its dedup window takes long to load.
func (w *writer) prepare(batches []*batch) []*batch {
	var kept, cold []*batch
	for _, pb := range batches {
		switch err := w.pack(pb); {
		case err != nil:
			w.reject(pb, err)
			w.complete(pb)
		case len(pb.messages) == 0:
			w.complete(pb)
		case pb.oversize() && w.single:
			w.inOrder(pb.split(pb.bounds()...))
		case pb.oversize():
			go w.writeAlone(pb, w.apart)
		case w.tryWatermark(pb):
			kept = append(kept, pb)
		default:
			cold = append(cold, pb)
		}
	}
	if w.single {
		for _, pb := range cold {
			w.loadWatermark(w.ctx, pb)
		}
		return append(kept, cold...)
	}
	marked, cold := w.refresh(cold)
	return slices.Concat(kept, marked, w.read(cold))
}

// refresh reads the states of cold partitions in one query. That gives a watermark to those with few
// ids in their window, which is the usual case in a queue of many partitions.
func (w *writer) refresh(batches []*batch) (marked, cold []*batch) {
	if len(batches) < 2 {
		return nil, batches
	}
	keys := make([]Key, len(batches))
	for i, pb := range batches {
		keys[i] = pb.partition.Key
	}
	w.Marks.Refresh(w.ctx, keys)
	for _, pb := range batches {
		if w.tryWatermark(pb) {
			marked = append(marked, pb)
		} else {
			cold = append(cold, pb)
		}
	}
	return marked, cold
}

// read loads the dedup windows of cold partitions concurrently. It returns the batches that were
// ready within readWait. The others are written alone once they are ready.
func (w *writer) read(cold []*batch) (marked []*batch) {
	if len(cold) == 0 {
		return nil
	}
	done := make(chan *batch, len(cold))
	for _, pb := range cold {
		go func() {
			w.loadWatermark(w.ctx, pb)
			done <- pb
		}()
	}
	limit := time.NewTimer(readWait)
	defer limit.Stop()
	for len(marked) < len(cold) {
		select {
		case pb := <-done:
			marked = append(marked, pb)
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
func (w *writer) call(batches []*batch, wait store.LockWait, fence int64) ([]store.PushVerdict, error) {
	segments, messages := make([]store.PushSegment, len(batches)), 0
	for i, pb := range batches {
		segments[i], pb.submitted, pb.marked = pb.segment, true, false
		messages += pb.segment.Count
	}
	segments[0].Fences = append(slices.Clip(segments[0].Fences), fence)
	began := time.Now()
	oldest := slices.MinFunc(batches, func(a, b *batch) int { return a.markedAt.Compare(b.markedAt) })
	ctx := pgdb.UnchangedSince(pgdb.Until(w.ctx, lastDeadline(batches)), oldest.markedAt)
	results, err := w.send(ctx, batches, segments, wait)
	w.Batches.Fired(w.ctx, dbcall.Push, messages, time.Since(began))
	w.Batches.Pushed(w.ctx, err)
	if err == nil {
		w.Admission.Commit()
		if w.Stored != nil && len(results) == len(segments) && results[0].Status == store.PushQueued {
			w.Stored(store.KnownPush{PartitionID: results[0].PartitionID, LastOffset: results[0].BaseOffset + int64(segments[0].Count) - 1})
		}
	}
	if store.Ambiguous(err) {
		for _, pb := range batches {
			for _, m := range pb.messages {
				m.Fence = fence
			}
		}
	}
	w.metrics.call(w.ctx, segments, err)
	return results, err
}

// send makes the call of a bundle: in the round if that is still open, and otherwise in a transaction of its own.
func (w *writer) send(ctx context.Context, batches []*batch, segments []store.PushSegment, wait store.LockWait) (results []store.PushVerdict, err error) {
	if w.Watch != nil {
		done := w.Watch(ctx)
		defer func() { done(err) }()
	}
	spans := spansOf(batches)
	if r := w.round; r != nil {
		w.round = nil
		results, err = r.Commit(ctx, segments, spans)
		for i := 0; err == nil && i < min(len(results), len(batches)); i++ {
			if results[i].Status == store.PushQueued {
				batches[i].claimedBy = r.ClaimedBy(results[i].PartitionID)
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

// pause waits before a retry and returns the batches that still have time for one.
func (w *writer) pause(attempt int, batches []*batch, cause error) []*batch {
	more := len(batches) > 0 && dbcall.Pause(w.ctx, attempt, lastDeadline(batches))
	now := time.Now()
	kept := batches[:0:0]
	for _, pb := range batches {
		if more && pb.expire(now, cause) {
			kept = append(kept, pb)
			continue
		}
		w.reject(pb, cause)
		w.complete(pb)
	}
	return kept
}

// withoutSuspended fails the batches of the tenant that cause names, and returns the others.
func (w *writer) withoutSuspended(batches []*batch, cause error) (others []*batch) {
	tenant, _ := store.SuspendedTenant(cause)
	for _, pb := range batches {
		if pb.partition.Tenant != tenant {
			others = append(others, pb)
			continue
		}
		pb.fail(cause)
		w.complete(pb)
	}
	return others
}

// isolate handles a permanent error, so that one bad message does not fail the others. It returns
// the batches whose partition is locked for longer than wait.
//
// A segment is split only outside its bundle. There no piece is postponed for a locked or cold
// partition, so no piece is overtaken by the next.
func (w *writer) isolate(batches []*batch, wait store.LockWait, cause error) (held []*batch) {
	for _, pb := range batches {
		pb.minted = false
	}
	one, half := batches[0], len(batches)/2
	switch {
	case half == 0 && len(one.messages) == 1, oneRequest(batches) && w.splits.Add(1) > maxSplits:
		for _, pb := range batches {
			w.reject(pb, cause)
		}
		w.complete(batches...)
	case half > 0:
		return append(w.run(batches[:half], wait), w.run(batches[half:], wait)...)
	case !w.single:
		go w.writeAlone(one, w.apart)
	default:
		w.inOrder(one.split(one.middle()))
	}
	return nil
}

// inOrder writes the pieces of a batch one after the other. The pieces of one request stop at a
// failure that no message caused, so that the messages which the producer sends again are not
// overtaken.
func (w *writer) inOrder(pieces []*batch) {
	together := oneRequest(pieces)
	for len(pieces) > 0 {
		pb := pieces[0]
		messages := slices.Clone(pb.messages) // the batch drops its finished messages
		w.run([]*batch{pb}, pb.timeout())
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
	return m.Outcome == Failed && (store.Classify(m.Err) != store.Permanent || store.Suspended(m.Err))
}

// reject fails the remaining messages of a batch, which are not stored or not known to be stored.
func (w *writer) reject(pb *batch, err error) {
	if w.ctx.Err() != nil { // the caller has abandoned the push and reports the reason
		pb.fail(err)
		return
	}
	w.failures.Do(func() {
		w.Logger.ErrorContext(w.ctx, "push failed", slog.String(logging.KeyTenant, pb.partition.Tenant.String()), slog.String(logging.KeyQueue, pb.partition.Queue),
			slog.String(logging.KeyPartition, pb.partition.Partition), slog.Int(logging.KeyCount, len(pb.messages)), logging.Err(err))
	})
	pb.fail(err)
}

// complete completes batches. It releases their partitions first, so that later parts can proceed, and
// then finishes the requests.
func (w *writer) complete(batches ...*batch) {
	over := batches[:0:0]
	for _, pb := range batches {
		if pb.root.open--; pb.root.open == 0 {
			over = append(over, pb.root)
		}
	}
	w.queue.complete(over)
	w.start()
	for _, pb := range over {
		pb.settle()
	}
}
