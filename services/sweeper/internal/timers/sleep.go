package timers

import "time"

// outcome is the result of a cycle that determines the following sleep.
type outcome struct {
	// work is set if more timers may be due: some were claimed, or a database call failed.
	work bool
	// emptyClaim is set if timers were due but another sweeper had them. jitter is the random sleep
	// for that case.
	emptyClaim bool
	jitter     time.Duration
	// next is the time until the next timer, or nil if there is none.
	next *time.Duration
	// off is set if firing is disabled, in which case due timers do not shorten the sleep.
	off bool
	// pressure is the number of times the sleep is doubled.
	pressure int
}

// These are the reasons for a sleep, used as values of the metric label "band".
const (
	bandWork       = "work"
	bandEmptyClaim = "empty_claim"
	bandNext       = "next"
	bandIdle       = "idle"
)

func (r outcome) band() string {
	switch {
	case r.work:
		return bandWork
	case r.emptyClaim:
		return bandEmptyClaim
	case r.next != nil:
		return bandNext
	}
	return bandIdle
}

// empty reports whether no timers exist.
func (r outcome) empty() bool { return r.band() == bandIdle && !r.off }

// sleep returns the sleep after a cycle. It never exceeds MaxSleep.
func (c *Config) sleep(r outcome) time.Duration {
	switch r.band() {
	case bandWork:
		return min(c.MinSleep<<r.pressure, c.MaxSleep)
	case bandEmptyClaim:
		return min(max(r.jitter<<r.pressure, c.EmptyClaimMin), c.EmptyClaimMax<<r.pressure, c.MaxSleep)
	case bandNext:
		return min(max(*r.next, c.MinSleep<<r.pressure), c.MaxSleep)
	}
	return c.MaxSleep
}

// minSleep returns the earliest that a hint may end the sleep, so that repeated hints cannot cause
// a busy loop.
func (c *Config) minSleep(r outcome) time.Duration {
	if r.emptyClaim {
		return min(c.EmptyClaimMin, c.sleep(r))
	}
	return min(c.MinSleep<<r.pressure, c.MaxSleep)
}
