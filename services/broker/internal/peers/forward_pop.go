package peers

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
)

// Pop forwards the claims of one request. One goroutine at a time may use it.
type Pop struct {
	woken func()
	link  *Link // nil unless a peer knows the pop
	id    uint64
	due   atomic.Bool // the peer has sent a wake-up and expects the next claim
}

// NewPop returns a Pop. woken is called when it should claim again, possibly before Claim has returned.
// It must not block.
func NewPop(woken func()) *Pop { return &Pop{woken: woken} }

// Waits reports whether a peer will wake the pop. p may be nil.
func (p *Pop) Waits() bool { return p != nil && p.link != nil }

// Claim sends a claim. It waits for the result even if ctx ends, so that the caller can hand it back.
func (p *Pop) Claim(ctx context.Context, l *Link, c *Claim) (*Claimed, error) {
	if !p.due.Swap(false) || p.link != l {
		p.Close()
		p.link, p.id = l, l.ids.Add(1)
		l.mu.Lock()
		l.pops[p.id] = p
		l.mu.Unlock()
	}
	r, err := l.call(ctx, &request{ID: p.id, Claim: c}, p.Close)
	if err != nil {
		p.forget()
		return nil, err
	}
	if !r.Claimed.Waits {
		p.forget()
	}
	return r.Claimed, nil
}

// Close gives up the place among the peer's waiters, which passes an unused wake-up on. The pop may claim
// again afterwards. p may be nil.
func (p *Pop) Close() {
	if p.Waits() {
		p.link.stream.send(&request{ID: p.id, Cancel: true})
		p.forget()
	}
}

func (p *Pop) forget() {
	if l := p.link; l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.pops, p.id)
		p.link = nil
	}
}

func (l *Link) wakeAll() {
	l.mu.Lock()
	pops := slices.Collect(maps.Values(l.pops))
	l.mu.Unlock()
	for _, p := range pops {
		p.woken()
	}
}
