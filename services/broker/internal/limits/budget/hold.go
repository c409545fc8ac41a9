package budget

import "context"

// Hold is the share of one request. One goroutine at a time uses it, and does not copy
// it while it holds bytes. The zero value belongs to no budget and has no limit.
type Hold struct {
	budget *Budget
	bytes  int64
	class  class
}

// Bytes is how much is held.
func (h *Hold) Bytes() int64 { return h.bytes }

func (h *Hold) set(n int64, c class) {
	h.budget.used[h.class] -= h.bytes
	h.bytes, h.class = n, c
	h.budget.used[c] += n
}

// TryGrow raises the share to n bytes if that takes no waiting.
func (h *Hold) TryGrow(n int64) bool {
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

// Grow raises the share to n bytes, waiting for its turn. The error is the cause of
// the end of ctx; the share is unchanged then.
func (h *Hold) Grow(ctx context.Context, n int64) error {
	if h.TryGrow(n) {
		return nil
	}
	b, w := h.budget, &waiter{hold: h, bytes: n, granted: make(chan struct{})}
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

// Extend raises the share towards n bytes without waiting, by at most a quarter of what
// is free, and returns the new share.
func (h *Hold) Extend(n int64) int64 {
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

// Set makes the share n bytes, whether or not they are free.
func (h *Hold) Set(n int64) {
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

// Release gives the whole share back. The Hold may grow again.
func (h *Hold) Release() { h.Set(0) }

// Detach leaves n bytes in the budget in place of the share, whether or not they are
// free. Budget.Adopt takes them over.
func (h *Hold) Detach(n int64) {
	h.Set(n)
	h.bytes = 0
}
