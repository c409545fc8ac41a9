package pop

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/store"
)

const (
	// racePauseMin and racePauseMax bound the pause before a pop that lost a race looks again.
	racePauseMin = time.Millisecond
	racePauseMax = 32 * time.Millisecond
	// ringRaceTimeout is how long a pop waits for partitions that other pops have checked
	// out. On a busy queue there always are some, so after that the database decides.
	ringRaceTimeout = 250 * time.Millisecond
	// raceTimeout is how long a pop keeps looking. After that one that does not wait is
	// rejected with ErrOverloaded, since an empty response would tell it that it is done.
	raceTimeout = 5 * time.Second
)

// race is what the last look of a request learnt about others that were in its way.
type race struct {
	miss       store.PopMiss // of the search by the database
	searched   bool          // there was such a search
	mustSearch bool          // the next look does not trust an empty ring
}

// lost says whether the search came back empty because of another transaction.
func (r *race) lost() bool { return r.miss.Contended || r.miss.Unregistered }

// lookPastRaces looks until the result does not depend on who else popped at that moment.
// Claims skip locks and never wait for them, which keeps them out of deadlocks; the waiting
// is done here, without a slot or a connection.
func (p *poll) lookPastRaces(ctx context.Context, how mode) error {
	began := time.Now()
	p.race = race{}
	for attempt := 0; ; attempt++ {
		if err := p.look(ctx, how); err != nil || p.body != nil || !p.lostRace() {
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

// lostRace says whether an empty look has to be repeated. A pop that waits is woken for its
// messages in any case. It repeats only a registration, which decides where its group starts.
func (p *poll) lostRace() bool {
	switch {
	case p.suspended():
		return false
	case !p.deadline.IsZero():
		return p.race.miss.Unregistered && time.Now().Before(p.deadline)
	case p.race.searched:
		return p.race.lost()
	default:
		return p.HotList.Contended(p.req.Tenant, p.req.Queue, p.req.Query.Group)
	}
}
