package signal

import (
	"sync"
	"sync/atomic"
	"time"
)

// maxAhead exceeds any valid timer delay, and prevents an overflow.
const maxAhead = 100 * 365 * 24 * time.Hour

// earliestTimer is the earliest due time that was announced to the sweepers. It uses the monotonic
// clock, so changes to the wall clock do not affect it.
type earliestTimer struct {
	once  sync.Once
	start time.Time
	until atomic.Int64 // nanoseconds since start; ignored once it has passed
}

// update reports whether a timer that is due after the duration in must be announced, and records
// it if so. That is the case if it is earlier than the recorded time, or if that time has passed.
// It does not lock or allocate.
func (p *earliestTimer) update(in time.Duration) bool {
	p.once.Do(func() { p.start = time.Now() })
	now := int64(time.Since(p.start))
	at := now + int64(min(max(in, 0), maxAhead))
	for {
		until := p.until.Load()
		if now < until && until <= at {
			return false
		}
		if p.until.CompareAndSwap(until, at) {
			return true
		}
	}
}
