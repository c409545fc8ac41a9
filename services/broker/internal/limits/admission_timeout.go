package limits

import (
	"sync"
	"time"
)

// timeoutSteps is the number of intervals into which MaxWait is divided. Requests that start
// waiting in the same interval time out together.
const timeoutSteps = 100

// sharedTimeout is one timer for many requests. A timer per request would almost never fire, and
// would be the largest allocation in handling a single message.
type sharedTimeout struct {
	mu      sync.Mutex // protects the fields below; never held with Admission.mu
	started time.Time  // when the timer of expired was started
	expired chan struct{}
}

// Timeout returns a channel that is closed after MaxWait, or up to 1 % earlier. Callers of Enter
// use it to time out their waiting requests.
func (g *Admission) Timeout() <-chan struct{} {
	p := &g.timeout
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.expired == nil || time.Since(p.started) >= g.cfg.MaxWait/timeoutSteps {
		expired := make(chan struct{})
		time.AfterFunc(g.cfg.MaxWait, func() { close(expired) })
		p.started, p.expired = time.Now(), expired
	}
	return p.expired
}
