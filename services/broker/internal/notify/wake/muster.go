package wake

import (
	"slices"
	"time"
)

// muster is somebody who waits until enough waiters of a class are idle.
type muster struct {
	wanted int
	there  chan struct{}
}

// Muster waits until n waiters of a topic are idle, for a caller who means to seize them,
// and reports whether that happened within limit.
func (h *Hub) Muster(t Topic, n int, limit time.Duration) (there bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.gateOf(place{t.Tenant, t.Queue})
	c := g.join(t) // so that it stays while its waiters come and go
	defer g.leave(t, c)
	if c.idle >= n {
		return true
	}
	m := &muster{wanted: n, there: make(chan struct{})}
	c.musters = append(c.musters, m)
	h.mu.Unlock()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-m.there:
		there = true
	case <-timer.C:
	}
	h.mu.Lock()
	c.musters = slices.DeleteFunc(c.musters, func(other *muster) bool { return other == m })
	return there
}

// report ends the musters that are complete.
func (c *class) report() {
	c.musters = slices.DeleteFunc(c.musters, func(m *muster) bool {
		if c.idle >= m.wanted {
			close(m.there)
		}
		return c.idle >= m.wanted
	})
}
