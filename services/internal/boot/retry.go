package boot

import (
	"context"
	"log/slog"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
)

const (
	pauseMin = 100 * time.Millisecond
	pauseMax = 2 * time.Second

	// inactivePause is short, because it adds to the pause of the tenants that a split moves.
	inactivePause = 500 * time.Millisecond

	// minAttemptTime is the minimum timeout of one attempt, even close to the deadline.
	minAttemptTime = time.Second

	// keptAttemptTime is the minimum timeout of an attempt that KeepWaiting has asked for.
	keptAttemptTime = time.Minute

	// waitLogInterval is how often the "waiting" log line is repeated.
	waitLogInterval = 10 * time.Second

	componentServer = "PostgreSQL"
	componentSchema = "schema"
)

// retryFor calls try until it succeeds, fails permanently, or the next attempt would start after
// wait. It makes at least one attempt.
func (d *Database) retryFor(ctx context.Context, wait time.Duration, what string,
	try func(context.Context) error, retryable func(error) bool,
) error {
	deadline := time.Now().Add(wait)
	var logged time.Time
	for attempt := 0; ; attempt++ {
		err := tryBefore(ctx, deadline, try)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		pause := lifecycle.Backoff(attempt, pauseMin, pauseMax)
		switch {
		case !retryable(err):
			return err
		case d.keepWaiting != nil && d.keepWaiting(ctx, err):
			deadline = time.Now().Add(max(wait, keptAttemptTime))
		case time.Now().Add(pause).After(deadline):
			return err
		}
		if time.Since(logged) >= waitLogInterval {
			logged = time.Now()
			d.log.WarnContext(ctx, "waiting", slog.String(logging.KeyComponent, what), slog.Int(logging.KeyAttempt, attempt+1), slog.Duration(logging.KeyDelay, pause), logging.Err(err))
		}
		if !lifecycle.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

func tryBefore(ctx context.Context, deadline time.Time, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, max(time.Until(deadline), minAttemptTime))
	defer cancel()
	return try(ctx)
}
