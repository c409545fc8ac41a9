package timers

import (
	"context"
	"time"

	"github.com/queenmq/queen/services/internal/worker/giveway"
)

const (
	// YieldCheckAfter is how long a drain works between checks for other active sessions.
	YieldCheckAfter = 20 * time.Millisecond
	// YieldMemory is how long the database counts as busy after another session was seen.
	YieldMemory = time.Second
	// YieldFactor is the sleep after a call on a busy database, as a multiple of the call's
	// duration.
	YieldFactor = 2
	// YieldMax is the longest such sleep.
	YieldMax = 100 * time.Millisecond
	// YieldPartitions replaces FirePartitions while the database is busy. A call that waits for one
	// partition would otherwise block pushes to the partitions it has already locked.
	YieldPartitions = 1
	// YieldClaimSplit divides the claim size while the database is busy. The length of a call
	// affects push latency more than the number of calls does.
	YieldClaimSplit = 4
	// LateThreshold is the lateness from which timers count as late.
	LateThreshold = time.Second
	// YieldLimit is how long timers may be late before drains stop yielding. Under constant load
	// they would otherwise fall behind without bound.
	YieldLimit = time.Minute
)

// yieldConfig configures how drains yield to other sessions.
var yieldConfig = giveway.Config{Look: YieldCheckAfter, Factor: YieldFactor, Most: YieldMax, Memory: YieldMemory} //nolint:gochecknoglobals // a constant

// lateTracker measures how long timers have been late.
type lateTracker struct {
	late time.Time // when timers became late; zero if they are on time
}

// observe records the lateness of the oldest due timer, as reported by a probe.
func (h *lateTracker) observe(late time.Duration) {
	switch {
	case late < LateThreshold:
		h.late = time.Time{}
	case h.late.IsZero():
		h.late = time.Now()
	}
}

// exceeded reports whether drains must stop yielding.
func (h *lateTracker) exceeded() bool { return !h.late.IsZero() && time.Since(h.late) >= YieldLimit }

// throttle makes the calls of a drain yield to other sessions. Claims and fires share one throttle,
// because they disturb other sessions less in sequence than in parallel.
type throttle struct {
	others *giveway.Way    // detects other active sessions
	ctx    context.Context // ends when the drain must stop sleeping

	turn   chan struct{} // a lock that protects sleeps and fired; it is held during a sleep, and during a call while yielding
	sleeps *giveway.Rest
	fired  bool // the drain has made its first fire
}

// newThrottle returns the throttle of a drain and a function that ends its sleeps. Sleeping stops
// after half of the lease, as claiming does, so a throttled drain has as much of the lease left for
// firing as any other.
func (s *Sweeper) newThrottle(ctx context.Context) (*throttle, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Lease/2)
	if s.lateTracker.exceeded() {
		cancel()
	}
	return &throttle{others: s.others, ctx: ctx, turn: make(chan struct{}, 1), sleeps: s.others.Rest()}, cancel
}

// yielding reports whether the drain is yielding to other sessions.
func (t *throttle) yielding() bool { return t.ctx.Err() == nil && t.others.Taken() }

// partitions returns the maximum number of partitions for the next fire.
func (t *throttle) partitions() int {
	if t.yielding() {
		return YieldPartitions
	}
	return FirePartitions
}

// claims returns the divisor of the claim size.
func (t *throttle) claims() int {
	if t.yielding() {
		return YieldClaimSplit
	}
	return 1
}

// yield sleeps in proportion to the work done since the last sleep. It never sleeps before the
// first fire, so that a small number of timers is not delayed.
func (t *throttle) yield() {
	t.turn <- struct{}{}
	defer func() { <-t.turn }()
	if t.fired && t.ctx.Err() == nil {
		t.sleeps.Take(t.ctx)
	}
}

// call runs and times a database call. Calls are serialized while the drain is yielding.
func (t *throttle) call(fires bool, do func()) (took time.Duration) {
	one := t.yielding()
	if one {
		t.turn <- struct{}{}
	}
	began := time.Now()
	do()
	took = time.Since(began)
	if !one {
		t.turn <- struct{}{}
	}
	t.sleeps.Worked(took)
	t.fired = t.fired || fires
	<-t.turn
	return took
}
