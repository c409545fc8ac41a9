package forward

import (
	"context"
	"sync"

	"github.com/queenmq/queen/services/broker/internal/limits/budget"
)

// servedPop serializes the claims, the wake-ups and the end of one pop of a peer. It holds no goroutine
// in between.
type servedPop struct {
	link *servedLink
	id   uint64
	open context.Context // ends with the pop or its link
	end  context.CancelFunc

	mu     sync.Mutex // protects the fields below; held during a claim, so it comes before all other locks
	engine ServedPop  // nil once the pop is closed
	memory budget.Hold
}

// pop returns the pop with an id. It is nil if there is none and create is false.
func (l *servedLink) pop(id uint64, create bool) *servedPop {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.pops[id]
	if p == nil && create {
		p = &servedPop{link: l, id: id, memory: l.memory.Hold()}
		p.open, p.end = context.WithCancel(l.stream.open)
		p.engine = l.engine.Pop(func() { go p.woken() })
		l.pops[id] = p
	}
	return p
}

func (p *servedPop) claim(r *request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, waits := p.link, false
	if p.engine == nil { // its cancellation was quicker
		l.stream.send(&response{ID: p.id, Claimed: &Claimed{Failed: true}})
		return
	}
	l.serve(p.open, r, "forwarded claim", 0, func(ctx context.Context) Reason {
		if !p.memory.TryGrow(int64(popBytes + len(r.Claim.Queue) + len(r.Claim.Query.Group))) {
			return Overloaded
		}
		return p.engine.Claim(ctx, r.Claim, func(c *Claimed) bool {
			waits = c.Waits
			l.forwarder.metrics.countReceived(ClaimCall)
			return l.stream.send(&response{ID: p.id, Claimed: c})
		})
	})
	if waits {
		p.wait(false)
	} else {
		p.close()
	}
}

func (p *servedPop) woken() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.engine != nil {
		p.wait(true)
	}
}

// wait sends the wake-up if it is due. The caller holds p.mu.
func (p *servedPop) wait(woken bool) {
	if p.engine.Wait(woken) {
		p.link.stream.send(&response{ID: p.id, Wake: true})
	}
}

func (p *servedPop) cancel() {
	p.end()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.close()
}

// close may be called again. The caller holds p.mu.
func (p *servedPop) close() {
	if p.engine == nil {
		return
	}
	p.end()
	p.engine.Close()
	p.engine = nil
	p.memory.Release()
	p.link.mu.Lock()
	defer p.link.mu.Unlock()
	delete(p.link.pops, p.id)
}
