package deliver

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/store"
)

const (
	// lockPauseMin and lockPauseMax limit the pause before a search that met a lock is repeated.
	lockPauseMin = time.Millisecond
	lockPauseMax = 32 * time.Millisecond
	// lockTimeout is how long a pop keeps trying.
	lockTimeout = 5 * time.Second
)

// locked reports whether the last search was empty because of another transaction.
func (p *poll) locked() bool { return p.miss.Contended || p.miss.Unregistered }

// attemptPastLocks repeats attempts until the result does not depend on other transactions. Searches skip
// locks and never wait for them, which keeps them out of deadlocks. The waiting is done here,
// without a slot or a connection.
func (p *poll) attemptPastLocks(ctx context.Context, how mode) error {
	for attempt, began := 0, time.Now(); ; attempt++ {
		p.miss, p.searched, p.mustSearch = store.PopMiss{}, false, attempt > 0
		if err := p.attempt(ctx, how); err != nil || p.result != nil || !p.mustRepeat() {
			return err
		}
		if time.Since(began) >= lockTimeout {
			return p.outOfTime()
		}
		if !lifecycle.Sleep(ctx, lifecycle.Backoff(attempt, lockPauseMin, lockPauseMax)) {
			return ctx.Err()
		}
	}
}

// outOfTime rejects a pop that does not wait, since an empty response would claim that the queue is drained.
func (p *poll) outOfTime() error {
	if p.deadline.IsZero() {
		return ErrOverloaded
	}
	return nil
}

// mustRepeat reports whether an empty attempt has to be repeated. A parked pop is woken for its
// messages anyway, so it repeats only a failed registration, which decides where its group starts.
// After its first attempt that is left to the re-check, because the queue may have been deleted.
func (p *poll) mustRepeat() bool {
	switch {
	case p.inMaintenance():
		return false
	case !p.deadline.IsZero():
		return p.miss.Unregistered && !p.waited && time.Now().Before(p.deadline)
	default:
		return p.locked()
	}
}
