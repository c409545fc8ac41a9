package limits

import (
	"container/list"
	"context"
	"sync"
)

const (
	// The reserve for small requests is 1/reserveShare of the budget, and a request is small if it
	// holds at most 1/smallShare of the budget.
	reserveShare = 8
	smallShare   = 32
	// Extend grants at most 1/extendShare of the free bytes, so that some are always left for the
	// next request.
	extendShare = 4
)

// sizeClass says whether a request is small or large.
type sizeClass int

const (
	small sizeClass = iota
	large
	sizeClasses
)

// Budget is a number of bytes that requests share. It is safe for concurrent use. A nil Budget has
// no limit.
type Budget struct {
	size int64

	mu      sync.Mutex // protects the fields below and those of every Reservation
	used    [sizeClasses]int64
	stalled [sizeClasses]int64     // the part of used that belongs to idle holds and to those waiting in Grow
	waiting [sizeClasses]list.List // of *waiter, oldest first
	repaid  chan struct{}          // closed when an overdraft ends; nil until a caller asks for it
}

// NewBudget returns a budget of size bytes, plus a reserve of one eighth for small requests.
func NewBudget(size int64) *Budget { return &Budget{size: size} }

// Size returns the size of the budget in bytes, excluding the reserve.
func (b *Budget) Size() int64 {
	if b == nil {
		return 0
	}
	return b.size
}

// Small reports whether a request of n bytes may use the reserve and overtake large requests.
func (b *Budget) Small(n int64) bool { return n <= b.Size()/smallShare }

// Used returns the number of bytes that are held.
func (b *Budget) Used() int64 {
	if b == nil {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used[small] + b.used[large]
}

// Waiting returns the number of requests that are waiting in Grow.
func (b *Budget) Waiting() int {
	if b == nil {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting[small].Len() + b.waiting[large].Len()
}

// Reservation returns an empty share of the budget.
func (b *Budget) Reservation() Reservation { return Reservation{budget: b} }

// IdleHold is like Reservation, for a share that is kept for long. Requests that block each other do not wait for
// its release. It must not call Grow.
func (b *Budget) IdleHold() Reservation { return Reservation{budget: b, idle: true} }

// Adopt returns the Reservation of n bytes that Reservation.Detach has left in the budget.
func (b *Budget) Adopt(n int64) Reservation {
	if b == nil {
		return Reservation{}
	}
	return Reservation{budget: b, bytes: n, class: b.classOf(n)}
}

// AwaitRepayment waits while the budget is overdrawn by more than half its size.
func (b *Budget) AwaitRepayment(ctx context.Context) error {
	for {
		repaid := b.overdraft()
		if repaid == nil {
			return nil
		}
		select {
		case <-repaid:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Overdrawn reports whether AwaitRepayment would wait.
func (b *Budget) Overdrawn() bool { return b.overdraft() != nil }

// overdraft returns a channel that is closed when the overdraft ends, or nil if there is none.
func (b *Budget) overdraft() <-chan struct{} {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.repaid == nil && b.overdrawn() {
		b.repaid = make(chan struct{})
	}
	return b.repaid
}

func (b *Budget) overdrawn() bool { return b.used[small]+b.used[large] > b.size+b.size/2 }

func (b *Budget) classOf(n int64) sizeClass {
	if b.Small(n) {
		return small
	}
	return large
}

// free returns the number of bytes available to a class. It may be negative.
func (b *Budget) free(c sizeClass) int64 {
	reserve := b.size/reserveShare - b.used[small]
	shared := b.size - b.used[large]
	switch {
	case c == large:
		return shared + min(reserve, 0)
	case b.waiting[large].Len() > 0: // small requests must not starve a waiting large one
		return reserve
	}
	return reserve + max(shared, 0)
}

// fits reports whether h may grow to n bytes. To avoid a deadlock, it may also exceed the budget if
// all holds that block it are themselves waiting.
func (b *Budget) fits(h *Reservation, n int64) bool {
	c := b.classOf(n)
	switch {
	case n-h.bytes <= b.free(c):
		return true
	case b.used[c] > b.stalled[c]:
		return false
	}
	return c == small || b.used[small]-b.stalled[small] <= b.size/reserveShare
}

// budgetWaiter is a Reservation that waits to grow.
type budgetWaiter struct {
	hold    *Reservation
	bytes   int64
	granted chan struct{}
}

// grant serves waiters in order while they fit. The caller holds b.mu.
func (b *Budget) grant() {
	for _, c := range [...]sizeClass{large, small} {
		for e := b.waiting[c].Front(); e != nil; e = b.waiting[c].Front() {
			w := e.Value.(*budgetWaiter)
			if !b.fits(w.hold, w.bytes) {
				break
			}
			b.waiting[c].Remove(e)
			b.stalled[w.hold.class] -= w.hold.bytes
			w.hold.set(w.bytes, c)
			close(w.granted)
		}
	}
	if b.repaid != nil && !b.overdrawn() {
		close(b.repaid)
		b.repaid = nil
	}
}
