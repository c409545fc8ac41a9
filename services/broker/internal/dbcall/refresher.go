package dbcall

import (
	"context"
	"sync"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
)

// retryInterval is the pause of a Refresher after a failed read.
const retryInterval = time.Second

// Refresher runs a read on request, one at a time. Requests that arrive together share a read.
type Refresher struct {
	read             func(context.Context) error
	maxWait, timeout time.Duration
	requested        chan struct{}

	mu      sync.Mutex // protects next and failing
	next    *Refresh   // requested and not yet started, or nil
	failing bool       // the last read failed
}

// Refresh is one run of the read.
type Refresh struct {
	done chan struct{}
	// deadline is shared by all who wait, so that a database that does not respond delays only
	// the first of them.
	deadline time.Time
}

// NewRefresher returns a Refresher whose callers wait for maxWait at most. timeout ends a read.
func NewRefresher(maxWait, timeout time.Duration, read func(context.Context) error) *Refresher {
	return &Refresher{read: read, maxWait: maxWait, timeout: timeout, requested: make(chan struct{}, 1)}
}

// Request asks for a read that starts after this call.
func (r *Refresher) Request() *Refresh {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = &Refresh{done: make(chan struct{}), deadline: time.Now()}
		if !r.failing {
			r.next.deadline = r.next.deadline.Add(r.maxWait)
		}
		r.requested <- struct{}{}
	}
	return r.next
}

// Wait returns when the read has ended or its deadline has passed.
func (f *Refresh) Wait(ctx context.Context) {
	ctx, cancel := context.WithDeadline(ctx, f.deadline)
	defer cancel()
	select {
	case <-f.done:
	case <-ctx.Done():
	}
}

// Run serves requests until ctx ends. It reports the first failure of a series.
func (r *Refresher) Run(ctx context.Context, report func(error)) {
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

		limited, cancel := context.WithTimeout(ctx, r.timeout)
		err := r.read(limited)
		cancel()

		r.mu.Lock()
		if r.failing = err != nil; r.failing && r.next != nil {
			close(r.next.done) // its waiters would wait through the pause
			r.next = &Refresh{done: make(chan struct{})}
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
