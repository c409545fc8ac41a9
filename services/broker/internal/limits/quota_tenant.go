package limits

import (
	"sync"

	"github.com/google/uuid"
	"golang.org/x/time/rate"
)

// tenant is this broker's state of one tenant: its quota, usage and token buckets.
type tenant struct {
	id uuid.UUID

	mu            sync.Mutex // protects the fields below
	quota         KVQuota
	use           [resources]use
	reads, writes *rate.Limiter
}

// The resources that a quota limits.
const (
	rows = iota
	storedBytes
	timers
	resources
)

func resourceNames() [resources]string { return [resources]string{"rows", "bytes", "timers"} }

// use is a tenant's usage of one resource.
type use struct {
	limit    int64 // noLimit if there is none
	measured int64
	delta    int64 // admitted since the measurement
	blocked  bool
}

const noLimit = -1

// adopt applies a newly read quota. If it has a new measurement, the local deltas are reset.
func (t *tenant) adopt(q KVQuota, cfg *QuotaConfig) {
	t.mu.Lock()
	defer t.mu.Unlock()
	newer := q.ComputedAtMs != t.quota.ComputedAtMs
	for r, seen := range [resources]struct {
		limit    *int64
		measured int64
	}{{q.MaxRows, q.KVRows}, {q.MaxBytes, q.KVBytes}, {q.MaxTimers, q.TimerRows}} {
		u := &t.use[r]
		u.measured, u.limit = seen.measured, noLimit
		if seen.limit != nil {
			u.limit = max(*seen.limit, 0)
		}
		if newer {
			u.delta = 0
		}
		u.release()
	}
	t.quota = q
	t.reads = adjust(t.reads, q.MaxReadsPerSec, cfg.ReadRate, cfg.ReadBurst)
	t.writes = adjust(t.writes, q.MaxWritesPerSec, cfg.WriteRate, cfg.WriteBurst)
}

// room reports whether the usage may grow by more. A resource that has reached its limit stays
// blocked until its usage falls below releasePercent of the limit.
func (u *use) room(more int64) bool {
	if u.limit == noLimit || more == 0 {
		return true
	}
	u.release()
	used := u.measured + u.delta
	if used >= u.limit {
		u.blocked = true
	}
	return !u.blocked && more <= u.limit-used
}

// release unblocks the resource if its usage is below percent of the limit.
func (u *use) release() {
	if u.blocked && (u.limit == noLimit || u.share() < releasePercent/100.0) {
		u.blocked = false
	}
}

// share returns the used fraction of the limit.
func (u *use) share() float64 {
	switch u.limit {
	case noLimit:
		return 0
	case 0:
		return 1
	}
	return float64(u.measured+u.delta) / float64(u.limit)
}

// isHot reports whether the tenant uses at least percent of any limit.
func (t *tenant) isHot() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for r := range t.use {
		if t.use[r].limit != noLimit && t.use[r].share() >= hotPercent/100.0 {
			return true
		}
	}
	return false
}

// occupy charges the tenant for the data that a request may create, or returns the resource that is
// full.
func (t *tenant) occupy(more [resources]int64) (c *Charge, full int, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for r := range more {
		if !t.use[r].room(more[r]) {
			return nil, r, false
		}
	}
	if more == ([resources]int64{}) {
		return nil, 0, true
	}
	for r := range more {
		t.use[r].delta += more[r]
	}
	return &Charge{tenant: t, measuredAt: t.quota.ComputedAtMs, more: more}, 0, true
}

// Charge is the usage that was added for one request, kept so that it can be refunded.
type Charge struct {
	tenant     *tenant
	measuredAt int64
	more       [resources]int64
	once       sync.Once
}

// Refund undoes the charge of a call that did not reach the database or was rejected by it. A call
// whose outcome is unknown must keep its charge. Refund does nothing once a newer measurement has
// replaced the charge, and it never returns rate tokens.
func (c *Charge) Refund() {
	if c == nil {
		return
	}
	c.once.Do(func() {
		t := c.tenant
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.quota.ComputedAtMs != c.measuredAt {
			return
		}
		for r := range c.more {
			t.use[r].delta -= c.more[r]
		}
	})
}

// limits returns the tenant's rate limiters.
func (t *tenant) limits() (reads, writes *rate.Limiter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.reads, t.writes
}
