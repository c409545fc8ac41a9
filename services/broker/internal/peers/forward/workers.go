package forward

import (
	"sync"
	"sync/atomic"
)

// maxIdleWorkers limits the goroutines that a link keeps between calls.
const maxIdleWorkers = 32

// workers reuses goroutines, because a new one copies its stack several times on its way to the database.
type workers struct {
	calls   chan func()
	stop    <-chan struct{}
	idle    atomic.Int32
	running sync.WaitGroup
}

// newWorkers returns workers whose idle goroutines end when stop is closed.
func newWorkers(stop <-chan struct{}) *workers { return &workers{calls: make(chan func()), stop: stop} }

// run starts a call at once, and does not wait for it.
func (w *workers) run(call func()) {
	select {
	case w.calls <- call:
	default:
		w.running.Go(func() {
			for ; call != nil; call = w.next() {
				call()
			}
		})
	}
}

// next waits for another call. It returns nil if the goroutine should end.
func (w *workers) next() (call func()) {
	defer w.idle.Add(-1)
	if w.idle.Add(1) <= maxIdleWorkers {
		select {
		case call = <-w.calls:
		case <-w.stop:
		}
	}
	return call
}
