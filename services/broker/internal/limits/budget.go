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

// IdleReservation is like Reservation, for a share that is kept for long. Requests that block each other do not wait for
// its release. It must not call Grow.
func (b *Budget) IdleReservation() Reservation { return Reservation{budget: b, idle: true} }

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
			if w.bytes-w.hold.bytes > b.free(c) {
				e = b.firstHolder(c)
				w = e.Value.(*budgetWaiter)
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

// firstHolder returns the waiter that may exceed the budget: the first that already holds bytes of the class, or else the
// first. It frees those bytes when it ends, while one without any could take its share and wait again, as could all behind it.
func (b *Budget) firstHolder(c sizeClass) *list.Element {
	for e := b.waiting[c].Front(); e != nil; e = e.Next() {
		if h := e.Value.(*budgetWaiter).hold; h.bytes > 0 && h.class == c {
			return e
		}
	}
	return b.waiting[c].Front()
}

// Reservation is one request's share of a Budget. It is not safe for concurrent use, and must not be
// copied while it holds bytes. The zero value belongs to no budget and has no limit.
type Reservation struct {
	budget *Budget
	bytes  int64
	class  sizeClass
	idle   bool // see Budget.IdleReservation
}

// Bytes returns the size of the share.
func (h *Reservation) Bytes() int64 { return h.bytes }

func (h *Reservation) set(n int64, c sizeClass) {
	if h.idle {
		h.budget.stalled[h.class] -= h.bytes
		h.budget.stalled[c] += n
	}
	h.budget.used[h.class] -= h.bytes
	h.bytes, h.class = n, c
	h.budget.used[c] += n
}

// TryGrow raises the share to n bytes if that is possible without waiting.
func (h *Reservation) TryGrow(n int64) bool {
	b := h.budget
	if b == nil || n <= h.bytes {
		h.bytes = max(h.bytes, n)
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.classOf(n)
	if b.waiting[c].Len() > 0 || !b.fits(h, n) {
		return false
	}
	h.set(n, c)
	return true
}

// Grow raises the share to n bytes, waiting in line if necessary. If ctx ends first, it returns the
// cause and leaves the share unchanged.
func (h *Reservation) Grow(ctx context.Context, n int64) error {
	if h.TryGrow(n) {
		return nil
	}
	b, w := h.budget, &budgetWaiter{hold: h, bytes: n, granted: make(chan struct{})}
	queue := &b.waiting[b.classOf(n)]
	b.mu.Lock()
	e := queue.PushBack(w)
	b.stalled[h.class] += h.bytes
	b.grant()
	b.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if h.bytes == n {
		return nil
	}
	queue.Remove(e)
	b.stalled[h.class] -= h.bytes
	b.grant()
	return context.Cause(ctx)
}

// Extend raises the share towards n bytes without waiting, by at most a quarter of the free bytes,
// and returns the new share.
func (h *Reservation) Extend(n int64) int64 {
	b := h.budget
	if b == nil || n <= h.bytes {
		h.bytes = max(h.bytes, n)
		return h.bytes
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.classOf(n)
	if more := min(n-h.bytes, b.free(c)/extendShare); more > 0 && b.waiting[c].Len() == 0 {
		h.set(h.bytes+more, c)
	}
	return h.bytes
}

// Set changes the share to n bytes, even if that overdraws the budget.
func (h *Reservation) Set(n int64) {
	b := h.budget
	if b == nil || n == 0 && h.bytes == 0 {
		h.bytes = n
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	h.set(n, b.classOf(n))
	b.grant()
}

// Release gives the whole share back. The Reservation may grow again.
func (h *Reservation) Release() { h.Set(0) }

// Detach changes the share to n bytes, like Set, and then empties the Reservation without releasing them.
// Budget.Adopt takes them over.
func (h *Reservation) Detach(n int64) {
	h.Set(n)
	h.bytes = 0
}
