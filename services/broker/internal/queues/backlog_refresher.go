package queues

import (
	"context"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
)

const (
	// BacklogMaxWait is the longest that a push waits for one read.
	BacklogMaxWait = time.Second
	// readTimeout ends a read whose result would be too old to use.
	readTimeout = BacklogMaxAge
	// retryInterval is the pause after a failed read.
	retryInterval = time.Second
)

// refresher runs a read on request, one at a time. Requests that arrive together share a read.
type refresher struct {
	read      func(context.Context) error
	requested chan struct{}

	mu      sync.Mutex // protects next and failing
	next    *refresh   // requested and not yet started, or nil
	failing bool       // the last read failed
}

// refresh is one run of the read.
type refresh struct {
	done chan struct{}
	// deadline is shared by all who wait, so that a database that does not respond delays only
	// the first pushes.
	deadline time.Time
}

func newRefresher(read func(context.Context) error) *refresher {
	return &refresher{read: read, requested: make(chan struct{}, 1)}
}

// request asks for a read that starts after this call.
func (r *refresher) request() *refresh {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = &refresh{done: make(chan struct{}), deadline: time.Now()}
		if !r.failing {
			r.next.deadline = r.next.deadline.Add(BacklogMaxWait)
		}
		r.requested <- struct{}{}
	}
	return r.next
}

// wait returns when the read has ended or its deadline has passed.
func (f *refresh) wait(ctx context.Context) {
	ctx, cancel := context.WithDeadline(ctx, f.deadline)
	defer cancel()
	select {
	case <-f.done:
	case <-ctx.Done():
	}
}

// run serves requests until ctx ends. It reports the first failure of a series.
func (r *refresher) run(ctx context.Context, report func(error)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.requested:
		}
		r.mu.Lock()
		current, wasFailing := r.next, r.failing
		r.next = nil
		r.mu.Unlock()

		limited, cancel := context.WithTimeout(ctx, readTimeout)
		err := r.read(limited)
		cancel()

		r.mu.Lock()
		if r.failing = err != nil; r.failing && r.next != nil {
			close(r.next.done) // its waiters would wait through the pause
			r.next = &refresh{done: make(chan struct{})}
		}
		r.mu.Unlock()
		close(current.done)
		if err != nil && ctx.Err() == nil {
			if !wasFailing {
				report(err)
			}
			lifecycle.Sleep(ctx, retryInterval)
		}
	}
}
