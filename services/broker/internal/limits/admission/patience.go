package admission

import (
	"sync"
	"time"
)

// patienceSteps is into how many steps MaxWait is divided: those who begin to wait within
// one of them give up together.
const patienceSteps = 100

// patience is one timer for many requests. One for each, which is nearly always stopped
// again, was the most that a single message had allocated for it.
type patience struct {
	mu     sync.Mutex
	joined time.Time // by the first of those who share over
	over   chan struct{}
}

// Patience returns a channel that is closed after MaxWait, or up to a hundredth of it sooner.
// It is for those who keep requests waiting after Enter.
func (g *Gate) Patience() <-chan struct{} {
	p := &g.patience
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.over == nil || time.Since(p.joined) >= g.cfg.MaxWait/patienceSteps {
		over := make(chan struct{})
		time.AfterFunc(g.cfg.MaxWait, func() { close(over) })
		p.joined, p.over = time.Now(), over
	}
	return p.over
}
