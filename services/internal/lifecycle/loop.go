package lifecycle

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/queenmq/queen/services/internal/logging"
)

// Back-off of a failing loop.
const (
	LoopBackoffMin = 100 * time.Millisecond
	LoopBackoffMax = 30 * time.Second
)

// Loop calls RunOnce repeatedly. It logs errors and retries with backoff, so an error never ends
// the loop.
type Loop struct {
	Name     string
	Interval time.Duration // pause after a success
	RunOnce  func(ctx context.Context) error
	Log      *slog.Logger
}

// Run loops until ctx ends. It can be used as a Component's Run.
func (l Loop) Run(ctx context.Context) error {
	for failures := 0; ctx.Err() == nil; {
		pause := jitter(l.Interval)
		if err := l.RunOnce(ctx); err == nil {
			failures = 0
		} else if ctx.Err() == nil { // an error during shutdown is not a failure
			pause = Backoff(failures, LoopBackoffMin, LoopBackoffMax)
			failures++
			l.Log.WarnContext(ctx, "loop failed and will try again", slog.String(logging.KeyComponent, l.Name),
				slog.Int(logging.KeyAttempt, failures), slog.Duration(logging.KeyDelay, pause), logging.Err(err))
		}
		Sleep(ctx, pause)
	}
	return nil
}

// Backoff returns the delay before the next attempt after the given number of earlier failures. It
// doubles from low up to high, with jitter.
func Backoff(failures int, low, high time.Duration) time.Duration {
	return jitter(Doubled(failures, low, high))
}

// Doubled doubles low n times, up to high.
func Doubled(n int, low, high time.Duration) time.Duration {
	d := low
	for ; n > 0 && d < high; n-- {
		d *= 2
	}
	return min(d, high)
}

// jitter varies d by ±10 %, so that replicas do not run in lockstep.
func jitter(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return d - d/10 + rand.N(d/5+1)
}

// Sleep waits for d, and returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

// UntilTick returns the time until the clock next shows a multiple of every. Frequent loops that sleep for it
// wake an idle process together, instead of each on its own.
func UntilTick(every time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(every).Add(every).Sub(now)
}
