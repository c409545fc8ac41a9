package limits

import "context"

// Reservation is one request's share of a Budget. It is not safe for concurrent use, and must not be
// copied while it holds bytes. The zero value belongs to no budget and has no limit.
type Reservation struct {
	budget *Budget
	bytes  int64
	class  sizeClass
	idle   bool // see Budget.IdleHold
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
