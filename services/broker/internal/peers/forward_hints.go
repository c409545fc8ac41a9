package peers

import (
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/hints"
)

// A broker that needs prompt hints says so at most once in needInterval, and gets them for needSpan.
const (
	needInterval = time.Second
	needSpan     = time.Minute
)

// moment is a time that is safe for concurrent use. The zero value is long ago.
type moment struct{ at atomic.Pointer[time.Time] }

func (m *moment) set() { m.at.Store(new(time.Now())) }

func (m *moment) within(d time.Duration) bool {
	at := m.at.Load()
	return at != nil && time.Since(*at) < d
}

// Hint sends a hint to the preferred broker of its queue, and returns that broker's address, or "" if it is
// this one. ok is false if the preferred broker does not get the hint. Hint never blocks.
func (f *Forwarder) Hint(h hints.Hint) (addr string, ok bool) {
	if h.Queue == "" {
		return "", false
	}
	r := f.routeOf(h.Tenant, h.Queue)
	if r.link != nil && r.link.stream.trySend(&request{Hint: new(h)}) {
		return r.link.Addr, true
	}
	return "", r.reason == Preferred
}

// NeedHints asks the peers for prompt hints about all queues, because this broker has consumers that no
// preferred broker serves. Call it for as long as that lasts.
func (f *Forwarder) NeedHints() {
	if f == nil || !f.cfg.On || f.askedForHints.within(needInterval) {
		return
	}
	f.askedForHints.set()
	for _, l := range f.links() {
		l.stream.trySend(&request{NeedsHints: true})
	}
}

// HintsMayWait reports whether every peer forwards all its claims, so that only the preferred broker needs
// a hint promptly.
func (f *Forwarder) HintsMayWait() bool {
	return f.allLinked.Load() && !f.peerNeedsHints.within(needSpan)
}
