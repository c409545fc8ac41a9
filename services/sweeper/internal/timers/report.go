package timers

import "time"

// Report describes the work of one or more cycles.
type Report struct {
	Began   time.Time
	Elapsed time.Duration

	// These fields come from the first probe.
	Due       int
	DueCapped bool          // the count reached DueCap
	Late      time.Duration // lateness of the oldest due timer

	FireOff bool // an operator has disabled firing
	// These fields count timers, and the segments built from them.
	Claimed, Fired, Stale, Failed, DeadLettered int
	Segments                                    int

	// These fields describe the prune and the expired keys that remain.
	Pruned         int
	Unpruned       int
	UnprunedCapped bool
	ExpiryLag      time.Duration
	// Tenants is the number of tenants with keys or timers. Sampled is set if their usage was
	// estimated.
	Tenants int
	Sampled bool
}

// add adds the counts of a drain.
func (r *Report) add(d Report) {
	r.Claimed += d.Claimed
	r.Fired += d.Fired
	r.Stale += d.Stale
	r.Failed += d.Failed
	r.DeadLettered += d.DeadLettered
	r.Segments += d.Segments
}
