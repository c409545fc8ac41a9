package pushfusion

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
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
	shard   *shard
	ctx     context.Context
	patient bool // it writes one partition, so its waits delay no other
	shared  bool // another broker has written to one of the partitions
	// splits is shared with the writers of batches that have left the bundle.
	splits *atomic.Int32
	reads  dbcall.RetrySeries
}

// bundle writes batches of different partitions. It returns when all are complete, except those
// that continue alone.
func (w *writer) bundle(flights []*flight) {
	w.summary.bundle(len(flights))
	w.summary.log(w.ctx, w.Logger)
	if w.shard.contended() {
		// Another broker writes to the same partitions. Its bundle is short, so waiting for it
		// costs less than being skipped first.
		flights = w.run(flights, store.LockWait(busyWait))
	}
	held := w.run(flights, store.SkipLocked)
	w.shard.met(len(held) > 0)
	held = w.run(held, store.LockWait(busyWait))
	for _, fl := range held {
		go w.writeAlone(fl, w.held)
	}
}

// writeAlone writes a batch outside its bundle, so that waiting for its partition delays no other
// partition.
func (w *writer) writeAlone(fl *flight, places chan struct{}) {
	ctx, span := startFlush([]*flight{fl})
	defer span.End()
	alone := &writer{Fuser: w.Fuser, shard: w.shard, ctx: ctx, patient: true, splits: w.splits}
	ctx, cancel := context.WithDeadline(ctx, fl.deadline())
	defer cancel()
	release, err := w.turn(ctx, places)
	if err != nil {
		alone.reject(fl, ErrOverloaded) // also if its own deadline passed before that of the admission queue
		alone.land(fl)
	} else {
		alone.run([]*flight{fl}, fl.timeout())
		release()
	}
	w.start(w.shard)
}

// turn acquires a token for a partition that is written alone, and then a slot.
func (f *Fuser) turn(ctx context.Context, places chan struct{}) (release func(), err error) {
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
func (fl *flight) timeout() store.LockWait {
	return store.LockWait(max(time.Until(fl.deadline()), busyWait+time.Millisecond))
}

// run submits batches until all are complete, except those whose partition is locked for longer
// than wait.
func (w *writer) run(flights []*flight, wait store.LockWait) (held []*flight) {
	for len(flights) > 0 {
		again, busy := w.submit(flights, wait)
		held = append(held, busy...)
		if flights = again; len(flights) > 0 || len(held) > 0 {
			w.startBeside(w.shard) // completed partitions need not wait for the others
		}
	}
	return held
}

// submit retries one bundle until its result is final. It returns the batches that must be
// submitted in another form, and those whose partition is locked.
func (w *writer) submit(flights []*flight, wait store.LockWait) (again, held []*flight) {
	for attempt := 0; ; attempt++ {
		if flights = w.prepare(flights); len(flights) == 0 {
			return nil, nil
		}
		results, err := w.call(flights, wait)
		switch {
		case err == nil:
			return w.apply(flights, results)
		case wait == store.LockWait(busyWait) && store.Locked(err):
			for _, fl := range flights {
				fl.submitted = false // it ended before it wrote anything
			}
			return nil, flights
		case dbcall.Definite(err):
		case store.Ambiguous(err):
			// The bundle may have committed. Only the dedup check can tell, and that needs a window
			// (invariant ambiguous-commits).
			flights = w.keepProbed(flights, err)
		default:
			return nil, w.isolate(flights, wait, err)
		}
		if flights = w.pause(attempt, flights, err); len(flights) == 0 {
			return nil, nil
		}
	}
}

// prepare packs the batches and attaches their watermarks. A batch that cannot be packed fails. A
// batch leaves the bundle if its segment is oversize or its dedup window takes long to load.
func (w *writer) prepare(flights []*flight) []*flight {
	var kept, cold []*flight
	for _, fl := range flights {
		switch err := w.pack(fl); {
		case err != nil:
			w.reject(fl, err)
			w.land(fl)
		case fl.oversize() && w.patient:
			w.inOrder(fl.split(fl.bounds()...))
		case fl.oversize():
			go w.writeAlone(fl, w.apart)
		case w.tryMark(fl):
			kept = append(kept, fl)
		default:
			cold = append(cold, fl)
		}
	}
	if w.patient {
		for _, fl := range cold {
			w.mark(w.ctx, fl)
		}
		return append(kept, cold...)
	}
	return append(kept, w.read(cold)...)
}

// read loads the dedup windows of cold partitions concurrently. It returns the batches that were
// ready within readWait. The others are written alone once they are ready.
func (w *writer) read(cold []*flight) (marked []*flight) {
	if len(cold) == 0 {
		return nil
	}
	done := make(chan *flight, len(cold))
	for _, fl := range cold {
		go func() {
			w.mark(w.ctx, fl)
			done <- fl
		}()
	}
	limit := time.NewTimer(readWait)
	defer limit.Stop()
	for len(marked) < len(cold) {
		select {
		case fl := <-done:
			marked = append(marked, fl)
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

func (w *writer) call(flights []*flight, wait store.LockWait) ([]store.PushVerdict, error) {
	segments, messages := make([]store.PushSegment, len(flights)), 0
	for i, fl := range flights {
		segments[i], fl.submitted, fl.marked = fl.segment, true, false
		messages += fl.segment.Count
	}
	began := time.Now()
	results, err := w.Store.PushBundle(pgdb.Until(w.ctx, lastDeadline(flights)), segments, wait)
	w.Batches.Fired(w.ctx, dbcall.Push, messages, time.Since(began))
	if err == nil {
		w.Admission.Commit()
	}
	w.metrics.call(w.ctx, segments, err)
	return results, err
}

// pause waits before a retry and returns the batches that still have time for one.
func (w *writer) pause(attempt int, flights []*flight, cause error) []*flight {
	more := len(flights) > 0 && dbcall.Pause(w.ctx, attempt, lastDeadline(flights))
	now := time.Now()
	kept := flights[:0:0]
	for _, fl := range flights {
		if more && fl.expire(now, cause) {
			kept = append(kept, fl)
			continue
		}
		w.reject(fl, cause)
		w.land(fl)
	}
	return kept
}

// keepProbed fails the batches whose queue has no dedup window and returns the others.
func (w *writer) keepProbed(flights []*flight, cause error) []*flight {
	kept := flights[:0:0]
	for _, fl := range flights {
		open, err := w.windowOpen(fl)
		if err == nil && open {
			fl.minted, fl.unsure = false, cause // this stays, whatever the next submission returns
			kept = append(kept, fl)
			continue
		}
		if err == nil {
			err = cause
		}
		w.reject(fl, err)
		w.land(fl)
	}
	return kept
}

// isolate handles a permanent error, so that one bad message does not fail the others. It returns
// the batches whose partition is locked for longer than wait.
//
// A segment is split only outside its bundle. There no piece is postponed for a locked or cold
// partition, so no piece is overtaken by the next.
func (w *writer) isolate(flights []*flight, wait store.LockWait, cause error) (held []*flight) {
	for _, fl := range flights {
		fl.minted = false
	}
	one, half := flights[0], len(flights)/2
	switch {
	case half == 0 && len(one.messages) == 1, oneRequest(flights) && w.splits.Add(1) > maxSplits:
		for _, fl := range flights {
			w.reject(fl, cause)
		}
		w.land(flights...)
	case half > 0:
		return append(w.run(flights[:half], wait), w.run(flights[half:], wait)...)
	case !w.patient:
		go w.writeAlone(one, w.apart)
	default:
		w.inOrder(one.split(one.middle()))
	}
	return nil
}

// inOrder writes the pieces of a batch one after the other. The pieces of one request stop at a
// failure that no message caused, so that the messages which the producer sends again are not
// overtaken.
func (w *writer) inOrder(pieces []*flight) {
	together := oneRequest(pieces)
	for len(pieces) > 0 {
		fl := pieces[0]
		messages := slices.Clone(fl.messages) // the batch drops its finished messages
		w.run([]*flight{fl}, fl.timeout())
		if pieces = pieces[1:]; len(pieces) == 0 || !together {
			continue
		}
		if i := slices.IndexFunc(messages, (*Message).mayPass); i >= 0 {
			for _, rest := range pieces {
				w.reject(rest, messages[i].Err)
			}
			w.land(pieces...)
			return
		}
	}
}

// mayPass reports whether a message failed but may be stored when it is sent again.
func (m *Message) mayPass() bool {
	return m.Outcome == Failed && store.Classify(m.Err) != store.Permanent
}

// reject fails the remaining messages of a batch, which are not stored or not known to be stored.
func (w *writer) reject(fl *flight, err error) {
	if fl.unsure != nil && errors.Is(err, ErrOverloaded) {
		err = fl.unsure // ErrOverloaded would promise that nothing was stored
	}
	w.failures.Do(func() {
		w.Logger.ErrorContext(w.ctx, "push failed", slog.String(logging.KeyQueue, fl.partition.Queue),
			slog.String(logging.KeyPartition, fl.partition.Partition), slog.Int(logging.KeyCount, len(fl.messages)), logging.Err(err))
	})
	dbcall.FailSpan(w.ctx, err)
	fl.fail(err)
}

// land completes batches. It releases their partitions first, so that later parts can proceed, and
// then finishes the requests.
func (w *writer) land(flights ...*flight) {
	over := flights[:0:0]
	for _, fl := range flights {
		if fl.root.open--; fl.root.open == 0 {
			over = append(over, fl.root)
		}
	}
	w.shard.land(over)
	for _, fl := range over {
		fl.settle(w.shard)
	}
}
