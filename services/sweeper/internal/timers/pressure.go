package timers

import (
	"time"

	"github.com/queenmq/queen/services/sweeper/internal/kv"
)

const (
	// pressureMax is the highest pressure level. Each level doubles the sleep and halves the claim
	// size.
	pressureMax = 8
	// claimLeast is the smallest claim size under pressure. It equals the minimum share of a shard.
	claimLeast = 8
	// shedRollupAt is the level from which the rollup is skipped. The prune is skipped from level
	// 1.
	shedRollupAt = 2
	// behindPrune and behindRollup are the numbers of consecutive cycles after which each task is
	// skipped, counting cycles that reached their limit while lateness still grew.
	behindPrune  = 3
	behindRollup = 6
)

// pressure tracks overload. After database failures, claims shrink and sleeps grow, but firing
// never stops. If lateness grows although cycles reach their limit, this sweeper is too slow and
// skips key maintenance, which is not urgent.
type pressure struct {
	level  int
	behind int
	late   time.Duration
}

// observe records the result of a cycle.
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
