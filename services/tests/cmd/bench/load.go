package main

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// window is the measured interval of a load, which also runs before and after it. A latency is
// recorded if its message was due inside the window.
type window struct {
	from, to atomic.Int64 // microseconds
}

func newWindow() *window {
	w := &window{}
	w.from.Store(math.MaxInt64)
	w.to.Store(math.MaxInt64)
	return w
}

func (w *window) open(at time.Time)  { w.from.Store(at.UnixMicro()) }
func (w *window) close(at time.Time) { w.to.Store(at.UnixMicro()) }

func (w *window) holds(micros int64) bool { return micros >= w.from.Load() && micros < w.to.Load() }

// newHistogram spans 1 µs to 5 minutes with three significant digits.
func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, int64(maxDuration/time.Microsecond), 3)
}

// loadStats counts the results of the producers or the consumers of a load.
type loadStats struct {
	requests atomic.Int64
	messages atomic.Int64
	failures atomic.Int64

	mu      sync.Mutex              // protects the fields below, and flowRun.pop in flowRun.ack
	latency *hdrhistogram.Histogram // microseconds, within the window
	unsent  *hdrhistogram.Histogram // how overdue the batches were that were never sent
	err     error                   // the first error
}

func newLoadStats() *loadStats { return &loadStats{latency: newHistogram(), unsent: newHistogram()} }

func (t *loadStats) fail(err error, n int64) {
	t.failures.Add(n)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err == nil {
		t.err = err
	}
}

func (t *loadStats) merge(own *hdrhistogram.Histogram) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.latency.Merge(own)
}

// sender sends the n-th batch, which is due at the given time, and returns its number of messages.
type sender func(ctx context.Context, n int, at time.Time) (messages int, err error)

// loop configures how batches are sent.
type loop struct {
	workers int
	// interval is the time between two batches of an open loop. 0 selects a closed loop, in which
	// each worker sends its next batch as soon as it has a response.
	interval time.Duration
	limit    int64            // total batches of a closed loop; 0: no limit
	ready    func() bool      // a closed loop pauses while this is false; may be nil
	sender   func(int) sender // returns the sender of one worker
}

// afterFailure is the delay after a failed request, so that workers do not spin while a broker is
// down.
const (
	afterFailure = 10 * time.Millisecond
	pause        = time.Millisecond
)

// drive runs the workers until ctx ends or the limit is reached. In an open loop, batches are due
// at fixed times and latency counts from the due time, so a slow response also shows in the
// requests that it delayed. A batch that was due but never sent is recorded with its delay at the
// end of the load.
func drive(ctx context.Context, l loop, w *window, t *loadStats) {
	var wg sync.WaitGroup
	var next atomic.Int64
	began := time.Now()
	for worker := range l.workers {
		wg.Go(func() {
			own := newHistogram()
			defer t.merge(own)
			send := l.sender(worker)
			for ctx.Err() == nil && l.wait(ctx) {
				n := next.Add(1) - 1
				if l.limit > 0 && n >= l.limit {
					return
				}
				due := time.Now()
				if l.interval > 0 {
					due = began.Add(time.Duration(n) * l.interval)
					if !waitUntil(ctx, due) {
						t.late(due, w)
						return
					}
				}
				t.sendOne(ctx, send, int(n), due, w, own)
			}
		})
	}
	wg.Wait()
	for n := next.Load(); l.interval > 0; n++ {
		due := began.Add(time.Duration(n) * l.interval)
		if !due.Before(time.Now()) {
			return
		}
		t.late(due, w)
	}
}

// late records a batch that was due in the window but never sent.
func (t *loadStats) late(due time.Time, w *window) {
	if behind := time.Since(due); behind > 0 && w.holds(due.UnixMicro()) {
		t.mu.Lock()
		defer t.mu.Unlock()
		_ = t.unsent.RecordValue(max(behind.Microseconds(), 1))
	}
}

// wait blocks while a closed loop is paused. It returns false if ctx ends.
func (l loop) wait(ctx context.Context) bool {
	for l.ready != nil && !l.ready() {
		if !waitUntil(ctx, time.Now().Add(pause)) {
			return false
		}
	}
	return true
}

func (t *loadStats) sendOne(ctx context.Context, send sender, n int, due time.Time, w *window, own *hdrhistogram.Histogram) {
	// Cancellation stops new batches only. A batch in progress is completed.
	messages, err := send(context.WithoutCancel(ctx), n, due)
	if err != nil {
		t.fail(err, 1)
		waitUntil(ctx, time.Now().Add(afterFailure))
		return
	}
	t.requests.Add(1)
	t.messages.Add(int64(messages))
	if w.holds(due.UnixMicro()) {
		_ = own.RecordValue(max(time.Since(due).Microseconds(), 1))
	}
}

func waitUntil(ctx context.Context, at time.Time) bool {
	wait := time.Until(at)
	if wait <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}

// withStop returns a context that also ends when stop is closed.
func withStop(ctx context.Context, stop <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		select {
		case <-stop:
		case <-ctx.Done():
		}
		cancel()
	}()
	return ctx, cancel
}
