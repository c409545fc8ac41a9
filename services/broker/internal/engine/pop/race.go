package pop

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/store"
)

const (
	// racePauseMin and racePauseMax limit the pause before a pop that lost a race tries again.
	racePauseMin = time.Millisecond
	racePauseMax = 32 * time.Millisecond
	// ringRaceTimeout is how long a pop waits for partitions that other pops have checked
	// out. On a busy queue there always are some, so after that the database decides.
	ringRaceTimeout = 250 * time.Millisecond
	// raceTimeout is how long a pop keeps trying. After that, a pop that does not wait is rejected
	// with ErrOverloaded, since an empty response would claim that the queue is drained.
	raceTimeout = 5 * time.Second
)

// race records whether other transactions were in the way of the last attempt.
type race struct {
	miss       store.PopMiss // why the database search was empty
	searched   bool          // the attempt searched the database
	mustSearch bool          // the next attempt does not trust an empty ring
}

// lost reports whether the search was empty because of another transaction.
func (r *race) lost() bool { return r.miss.Contended || r.miss.Unregistered }

// attemptPastRaces repeats attempts until the result does not depend on concurrent pops. Claims skip
// locks and never wait for them, which keeps them out of deadlocks. The waiting is done here,
// without a slot or a connection.
func (p *poll) attemptPastRaces(ctx context.Context, how mode) error {
	began := time.Now()
	p.race = race{}
	for attempt := 0; ; attempt++ {
		if err := p.attempt(ctx, how); err != nil || p.result != nil || !p.lostRace() {
			return err
		}
		if time.Since(began) >= raceTimeout {
			if p.deadline.IsZero() {
				return ErrOverloaded
			}
			return nil
		}
		if !lifecycle.Sleep(ctx, lifecycle.Backoff(attempt, racePauseMin, racePauseMax)) {
			return ctx.Err()
		}
		p.race = race{mustSearch: p.race.lost() || time.Since(began) >= ringRaceTimeout}
	}
}

// lostRace reports whether an empty attempt has to be repeated. A parked pop is woken for its
// messages anyway, so it repeats only a failed registration, which decides where its group starts.
// After its first attempt that is left to the re-check, because the queue may have been deleted.
func (p *poll) lostRace() bool {
	switch {
	case p.inMaintenance():
		return false
	case !p.deadline.IsZero():
		return p.race.miss.Unregistered && !p.waited && time.Now().Before(p.deadline)
	case p.race.searched:
		return p.race.lost()
	default:
		return p.HotList.Contended(p.req.Tenant, p.req.Queue, p.req.Query.Group)
	}
}
