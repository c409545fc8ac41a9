package timers

import (
	"time"

	"github.com/queenmq/queen/services/sweeper/internal/kv"
)

// outcome is the result of a pass that determines the following sleep.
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

// sleep returns the sleep after a pass. It never exceeds MaxSleep.
func (c *Config) sleep(r outcome) time.Duration {
	switch r.band() {
	case bandWork:
		return min(c.MinSleep<<r.pressure, c.MaxSleep)
	case bandEmptyClaim:
		return min(max(r.jitter<<r.pressure, emptyClaimMin), emptyClaimMax<<r.pressure, c.MaxSleep)
	case bandNext:
		return min(max(*r.next, c.MinSleep<<r.pressure), c.MaxSleep)
	}
	return c.MaxSleep
}

// minSleep returns the earliest that a hint may end the sleep, so that repeated hints cannot cause
// a busy loop.
func (c *Config) minSleep(r outcome) time.Duration {
	if r.emptyClaim {
		return min(emptyClaimMin, c.sleep(r))
	}
	return min(c.MinSleep<<r.pressure, c.MaxSleep)
}

const (
	// pressureMax is the highest pressure level. Each level doubles the sleep and halves the claim
	// size.
	pressureMax = 8
	// claimLeast is the smallest claim size under pressure. It equals the minimum share of a shard.
	claimLeast = 8
	// shedRollupAt is the level from which the rollup is skipped. The prune is skipped from level
	// 1.
	shedRollupAt = 2
	// behindPrune and behindRollup are the numbers of consecutive passes after which each task is
	// skipped, counting passes that reached their limit while lateness still grew.
	behindPrune  = 3
	behindRollup = 6
)

// pressure tracks overload. After database failures, claims shrink and sleeps grow, but firing
// never stops. If lateness grows although passes reach their limit, this sweeper is too slow and
// skips key maintenance, which is not urgent.
type pressure struct {
	level  int
	behind int
	late   time.Duration
}

// observe records the result of a pass.
func (p *pressure) observe(failed, capped bool, late time.Duration) {
	if failed {
		p.level = min(p.level+1, pressureMax)
	} else {
		p.level = max(p.level-1, 0)
	}
	if capped && late > p.late {
		p.behind++
	} else if !failed {
		p.behind = 0
	}
	p.late = late
}

// sheds returns which key maintenance to skip.
func (p *pressure) sheds() kv.Shed {
	switch {
	case p.level >= shedRollupAt || p.behind >= behindRollup:
		return kv.ShedRollup
	case p.level > 0 || p.behind >= behindPrune:
		return kv.ShedPrune
	}
	return kv.ShedNothing
}

// rows reduces a claim size of n according to the pressure.
func (p *pressure) rows(n int) int { return max(n>>p.level, min(n, claimLeast)) }
