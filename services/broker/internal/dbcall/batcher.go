package dbcall

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

// Waiter is one caller's input to a batch and, once it is finished, its result.
type Waiter[In, Out any] struct {
	In    In
	Since time.Time // creation time

	span trace.Span // the request's span; nil if it is not recorded
	done chan struct{}
	out  Out
	err  error
}

// NewWaiter returns a waiter for the request of ctx.
func NewWaiter[In, Out any](ctx context.Context, in In) *Waiter[In, Out] {
	return &Waiter[In, Out]{In: in, Since: time.Now(), span: RecordedSpan(ctx), done: make(chan struct{})}
}

// Finish hands the result to the caller. It must be called exactly once.
func (w *Waiter[In, Out]) Finish(out Out, err error) {
	w.out, w.err = out, err
	close(w.done)
}

// FinishAll gives every waiter the same result.
func FinishAll[In, Out any](waiters []*Waiter[In, Out], out Out, err error) {
	for _, w := range waiters {
		w.Finish(out, err)
	}
}

// StartSpan starts the span of a batch and links it with the requests of its waiters.
func StartSpan[In, Out any](ctx context.Context, name string, batch []*Waiter[In, Out]) (context.Context, trace.Span) {
	var requests SpanSet
	for _, w := range batch {
		requests.Add(w.span)
	}
	return requests.Start(ctx, name)
}

// Policy says how a Batcher forms and runs batches. Only Flush is required.
type Policy[In, Out any] struct {
	// Concurrency is how many batches run at once (default 1).
	Concurrency int
	// StuckAfter is how long a running batch counts against Concurrency, so that one locked row
	// does not hold up all other requests. Zero means no limit.
	StuckAfter time.Duration
	// NotBefore returns the earliest start of the next batch, given when the previous one
	// started. It runs under the batcher's lock. Call Recheck when its result changes.
	NotBefore func(waiting []*Waiter[In, Out], previous time.Time) time.Time
	// Acquire takes an admission slot. The batch is formed afterwards, so it includes the
	// waiters that arrived in the meantime. If Acquire fails, that batch gets its error.
	Acquire func() (release func(), err error)
	// Accept reports whether w joins the batch. It is called for each waiter in order of
	// arrival, under the batcher's lock. A rejected waiter is offered to the next batch.
	Accept func(batch []*Waiter[In, Out], w *Waiter[In, Out]) bool
	// Flush runs a batch and must finish every waiter in it, possibly after returning.
	Flush func(batch []*Waiter[In, Out])
}

// Batcher runs the inputs of concurrent callers in batches. An idle batcher starts a batch at
// once; waiters that arrive while it runs form the next one, so batches grow with the load.
// Its goroutines end when no waiter is left.
type Batcher[In, Out any] struct {
	policy Policy[In, Out]

	mu       sync.Mutex // protects the fields below
	waiting  []*Waiter[In, Out]
	running  int         // batches that count against Concurrency
	forming  bool        // a batch has started but not yet taken its waiters
	previous time.Time   // when the last batch took its waiters
	timer    *time.Timer // calls Recheck at NotBefore
}

// NewBatcher returns an idle Batcher.
func NewBatcher[In, Out any](p Policy[In, Out]) *Batcher[In, Out] {
	p.Concurrency = max(p.Concurrency, 1)
	return &Batcher[In, Out]{policy: p}
}

// Do adds one input and waits for its result, like Add and Wait.
func (b *Batcher[In, Out]) Do(ctx context.Context, in In, timeout <-chan struct{}) (Out, error) {
	w := NewWaiter[In, Out](ctx, in)
	b.Add(w)
	return b.Wait(ctx, w, timeout)
}

// Add enqueues waiters. Those of one call are offered to the same batch.
func (b *Batcher[In, Out]) Add(waiters ...*Waiter[In, Out]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = append(b.waiting, waiters...)
	b.dispatch()
}

// Wait returns the result of w. If ctx ends or timeout is closed before a batch has taken w,
// it returns the context's error or limits.ErrOverloaded, and w is never flushed. Once a
// batch has taken w, Wait always waits for the result.
func (b *Batcher[In, Out]) Wait(ctx context.Context, w *Waiter[In, Out], timeout <-chan struct{}) (Out, error) {
	select {
	case <-w.done:
	case <-ctx.Done():
		b.withdraw(w, ctx.Err())
	case <-timeout:
		b.withdraw(w, limits.ErrOverloaded)
	}
	<-w.done
	return w.out, w.err
}

// Recheck starts a batch if one has become possible because NotBefore or Accept would now
// decide differently.
func (b *Batcher[In, Out]) Recheck() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dispatch()
}

func (b *Batcher[In, Out]) withdraw(w *Waiter[In, Out], err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.waiting, w); i >= 0 {
		b.waiting = slices.Delete(b.waiting, i, i+1)
		w.Finish(w.out, err)
	}
}

// dispatch starts a batch if one is due. The caller holds b.mu.
func (b *Batcher[In, Out]) dispatch() {
	if b.begin() {
		go b.run()
	}
}

// begin counts a new batch if one is due now. The caller holds b.mu.
func (b *Batcher[In, Out]) begin() bool {
	if len(b.waiting) == 0 || b.forming || b.running >= b.policy.Concurrency {
		return false
	}
	if b.policy.NotBefore != nil {
		if wait := time.Until(b.policy.NotBefore(b.waiting, b.previous)); wait > 0 {
			if b.timer == nil {
				b.timer = time.AfterFunc(wait, b.Recheck)
			} else {
				b.timer.Reset(wait)
			}
			return false
		}
	}
	b.running++
	b.forming = true
	return true
}

// run runs batches for as long as the next one is due at once, which saves starting a
// goroutine and growing its stack for each of them.
func (b *Batcher[In, Out]) run() {
	for more := true; more; {
		release, err := func() {}, error(nil)
		if b.policy.Acquire != nil {
			release, err = b.policy.Acquire()
		}
		batch := b.take()
		if err != nil {
			var none Out
			FinishAll(batch, none, err)
		} else if stuck := b.flush(batch, release); stuck {
			return
		}
		if len(batch) == 0 {
			return
		}
		b.mu.Lock()
		b.running--
		more = b.begin()
		b.mu.Unlock()
	}
}

// take removes the accepted waiters from the queue. An empty batch ends here, under the same
// lock, so that a waiter that is added later starts a new one.
func (b *Batcher[In, Out]) take() (batch []*Waiter[In, Out]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = slices.DeleteFunc(b.waiting, func(w *Waiter[In, Out]) bool {
		if b.policy.Accept != nil && !b.policy.Accept(batch, w) {
			return false
		}
		batch = append(batch, w)
		return true
	})
	b.forming = false
	if len(batch) == 0 {
		b.running--
		return nil
	}
	b.previous = time.Now()
	b.dispatch()
	return batch
}

// flush runs a batch and reports whether it outlasted StuckAfter, in which case it has already been
// subtracted from b.running.
func (b *Batcher[In, Out]) flush(batch []*Waiter[In, Out], release func()) (stuck bool) {
	defer release()
	if len(batch) == 0 {
		return false
	}
	if b.policy.StuckAfter > 0 {
		// The timer starts after Acquire: more batches would only lengthen the queue for slots.
		timer := time.AfterFunc(b.policy.StuckAfter, func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.running--
			b.dispatch()
		})
		defer func() { stuck = !timer.Stop() }()
	}
	b.policy.Flush(batch)
	return false
}
