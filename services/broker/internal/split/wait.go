package split

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
)

const (
	pollInterval = 50 * time.Millisecond
	// minAttemptTime lets an attempt that began within a short limit finish on a busy server.
	minAttemptTime = 10 * time.Second
	// A wait is reported after firstReport, and then every reportInterval.
	firstReport    = 3 * time.Second
	reportInterval = 10 * time.Second
)

// finalError is an error that waiting cannot end.
type finalError struct{ error }

// await repeats attempt until it succeeds, returns a finalError, or limit has passed. Errors of the
// databases are repeated too, because either may restart or fail over during a split.
func (r *run) await(ctx context.Context, limit time.Duration, attempt func(context.Context) error) error {
	deadline, report := time.Now().Add(limit), time.Now().Add(firstReport)
	for {
		limited, cancel := context.WithTimeout(ctx, max(r.timeout, minAttemptTime))
		err := attempt(limited)
		cancel()
		switch {
		case err == nil, errors.As(err, new(finalError)):
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("%w (waited %s)", err, limit)
		case !lifecycle.Sleep(ctx, pollInterval):
			return context.Cause(ctx)
		case time.Now().After(report):
			report = time.Now().Add(reportInterval)
			r.progress("waiting: %v", err)
		}
	}
}

// awaitGone waits until all that the first call of list returns has gone. Later arrivals do not count.
func (r *run) awaitGone(ctx context.Context, limit time.Duration, problem string, list func(context.Context) ([]string, error)) error {
	var left []string
	return r.await(ctx, limit, func(ctx context.Context) error {
		now, err := list(ctx)
		if err != nil {
			return err
		}
		if left != nil {
			now = slices.DeleteFunc(now, func(item string) bool { return !slices.Contains(left, item) })
		}
		if left = now; len(left) > 0 {
			return fmt.Errorf("%s: %s", problem, shortList(left))
		}
		return nil
	})
}
