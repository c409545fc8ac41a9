package app

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/services/sweeper/internal/staging"
	"github.com/queenmq/queen/services/sweeper/internal/timers"
)

// progressEvery is how often a long sweep logs its progress.
const progressEvery = 5 * time.Second

// Report describes the work of RunOnce.
type Report struct {
	timers.Report
	Staging staging.Report
}

// RunOnce fires due timers and schedules, moves staged messages, prunes keys and measures usage once,
// even if the sweeper is disabled. It does not join the mesh, so brokers find the new messages by
// polling. The App cannot be used afterwards.
func (a *App) RunOnce(ctx context.Context) (r Report, err error) {
	err = a.Once(ctx, func(ctx context.Context) error {
		defer a.progress(ctx, progressEvery)()
		var errs [3]error
		errs[0] = a.clock.Check(ctx)
		r.Report, errs[1] = a.sweeper.Once(ctx)
		r.Staging, errs[2] = a.mover.Once(ctx)
		r.Elapsed = time.Since(r.Began)
		return errors.Join(errs[:]...)
	})
	return r, err
}

// progress periodically logs the number of fired timers until stop is called.
func (a *App) progress(ctx context.Context, every time.Duration) (stop func()) {
	began, done, ended := time.Now(), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		ticker := time.NewTicker(every)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
				a.log.InfoContext(ctx, "sweep in progress", slog.Int64(logging.KeyFired, a.fired.Load()), slog.Duration(logging.KeyElapsed, time.Since(began)))
			}
		}
	}()
	return func() {
		close(done)
		<-ended
	}
}
