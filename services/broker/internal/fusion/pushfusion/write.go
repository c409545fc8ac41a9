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
	// busyWait is how long a bundle of partitions that were found held waits for each of
	// them. Another broker's bundle is over by then; a longer hold is waited for
	// alone.
	busyWait = 20 * time.Millisecond
	// readWait is how long a bundle waits for the windows of cold partitions.
	readWait = 25 * time.Millisecond
	// maxSplits bounds the search for what a refusal concerns within requests: a fault
	// of one message in the largest segment is found, a fault of all is not repeated for
	// each. Requests are always told apart, for at most two calls each and partition.
	maxSplits = 64
)

// writer sees the flights of one bundle to their end.
type writer struct {
	*Fuser
	shard   *shard
	ctx     context.Context
	patient bool // nobody else waits for what this one waits for
	shared  bool // somebody else has written to one of the partitions
	// splits are counted for the bundle together with the flights that have left it.
	splits *atomic.Int32
	reads  dbcall.RetrySeries
}

// bundle writes flights of different partitions. It returns when all have landed but
// those that are waited for alone.
func (w *writer) bundle(flights []*flight) {
	w.summary.bundle(len(flights))
	w.summary.log(w.ctx, w.Logger)
	if w.shard.contended() {
		// Another broker writes to the same partitions: its bundle is short, and waiting
		// for it costs less than being turned away first.
		flights = w.run(flights, store.LockWait(busyWait))
	}
	held := w.run(flights, store.SkipLocked)
	w.shard.met(len(held) > 0)
	held = w.run(held, store.LockWait(busyWait))
	for _, fl := range held {
		go w.writeAlone(fl, w.held)
	}
}

// writeAlone takes a flight out of its bundle, to wait for its partition in the way of
// nobody but the partition itself.
func (w *writer) writeAlone(fl *flight, places chan struct{}) {
	ctx, span := startFlush([]*flight{fl})
	defer span.End()
	alone := &writer{Fuser: w.Fuser, shard: w.shard, ctx: ctx, patient: true, splits: w.splits}
	ctx, cancel := context.WithDeadline(ctx, fl.deadline())
	defer cancel()
	release, err := w.turn(ctx, places)
	if err != nil {
		alone.reject(fl, ErrOverloaded) // also where its deadline came before that of the queue
		alone.land(fl)
	} else {
		alone.run([]*flight{fl}, fl.timeout())
		release()
	}
	w.start(w.shard)
}

// turn takes one of the places for partitions that are written alone, and a slot.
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

// timeout is how long a flight can wait for its partition. It is never busyWait, the
// end of which is no end of the flight.
func (fl *flight) timeout() store.LockWait {
	return store.LockWait(max(time.Until(fl.deadline()), busyWait+time.Millisecond))
}

// run submits flights until all have landed, but those whose partition is held for
// longer than wait.
func (w *writer) run(flights []*flight, wait store.LockWait) (held []*flight) {
	for len(flights) > 0 {
		again, busy := w.submit(flights, wait)
		held = append(held, busy...)
		if flights = again; len(flights) > 0 || len(held) > 0 {
			w.startBeside(w.shard) // what has landed need not wait for the others
		}
	}
	return held
}

// submit repeats one bundle until it has an answer that stands. It returns the
// flights to be submitted in another form, and those whose partition is held.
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
			// It may have committed. Only a probe can tell, and only an open window
			// probes (design rule 6).
			flights = w.keepProbed(flights, err)
		default:
			return nil, w.isolate(flights, wait, err)
		}
		if flights = w.pause(attempt, flights, err); len(flights) == 0 {
			return nil, nil
		}
	}
}

// prepare packs and marks flights. What cannot be packed has landed; a partition whose
// window has to be read first leaves the bundle if that takes long, and one whose segment
// is oversize at once.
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

// read marks cold partitions, several at once. It returns those that were read within
// readWait; the others are written alone when they are.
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

// pause waits before another attempt and returns the flights that are worth one.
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

// keepProbed ends the flights whose queue has no window and returns the others.
func (w *writer) keepProbed(flights []*flight, cause error) []*flight {
	kept := flights[:0:0]
	for _, fl := range flights {
		open, err := w.windowOpen(fl)
		if err == nil && open {
			fl.minted, fl.unsure = false, cause // for good, whatever becomes of the next submission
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

// isolate handles a refusal that repeating cannot mend: the fault of one must not
// fail its neighbours. It returns the flights whose partition is held for longer than wait.
//
// A segment is only divided outside its bundle: there no piece is put off, for a held partition
// or a cold one, and so none is overtaken by the next.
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

// inOrder writes the pieces of a flight one after the other. Pieces of one request stop at a
// failure that is not the fault of a message: what the producer sends again must not have
// been overtaken.
func (w *writer) inOrder(pieces []*flight) {
	together := oneRequest(pieces)
	for len(pieces) > 0 {
		fl := pieces[0]
		messages := slices.Clone(fl.messages) // the flight forgets those that are settled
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

// mayPass says that a message has failed, and may be stored when it is sent again.
func (m *Message) mayPass() bool {
	return m.Outcome == Failed && store.Classify(m.Err) != store.Permanent
}

// reject ends what a flight has left without storing it, or without knowing that
// it is stored.
func (w *writer) reject(fl *flight, err error) {
	if fl.unsure != nil && errors.Is(err, ErrOverloaded) {
		err = fl.unsure // the other one promises that nothing was stored
	}
	w.failures.Do(func() {
		w.Logger.ErrorContext(w.ctx, "push failed", slog.String(logging.KeyQueue, fl.partition.Queue),
			slog.String(logging.KeyPartition, fl.partition.Partition), slog.Int(logging.KeyCount, len(fl.messages)), logging.Err(err))
	})
	dbcall.FailSpan(w.ctx, err)
	fl.fail(err)
}

// land ends flights: partitions first, so that what follows goes on, then the requests.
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
