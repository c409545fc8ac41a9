// Package app assembles a sweeper from its parts and runs it.
package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/clockwatch"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/encryption"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/worker"
	"github.com/queenmq/queen/services/sweeper/internal/config"
	"github.com/queenmq/queen/services/sweeper/internal/schedules"
	"github.com/queenmq/queen/services/sweeper/internal/staging"
	"github.com/queenmq/queen/services/sweeper/internal/timers"
)

const (
	component        = "sweeper"
	stagingComponent = "staging"
)

// App is one sweeper.
type App struct {
	*worker.Worker
	cfg      *config.Config
	log      *slog.Logger
	sweeper  *timers.Sweeper
	mover    *staging.Mover
	mesh     mesh
	keyWatch *encryption.Watch
	clock    *clockwatch.Watch
	fired    *atomic.Int64 // timers whose messages are stored
}

// New assembles a sweeper. It does not connect to the database or listen yet.
func New(ctx context.Context, cfg *config.Config, log *slog.Logger) (*App, error) {
	var err error
	if cfg.Postgres.Keys, err = cfg.Encryption.Keyring(); err != nil {
		return nil, err
	}
	counters := collector.NewCounters(collector.QueuesDefault)
	w, err := worker.New(ctx, worker.Config{
		Service: component, Process: cfg.Process, Ops: cfg.Ops, Postgres: cfg.Postgres, Metrics: cfg.Metrics, Counters: counters, Rates: cfg.Rates,
	}, log)
	if err != nil {
		return nil, err
	}
	a, err := assemble(w, cfg, counters, log)
	if err != nil {
		return nil, errors.Join(err, w.Close(ctx))
	}
	return a, nil
}

func assemble(w *worker.Worker, cfg *config.Config, counters *collector.Counters, log *slog.Logger) (*App, error) {
	packer, err := segment.NewPacker(cfg.Sweeper.ZstdLevel)
	if err != nil {
		return nil, fmt.Errorf("build the packer: %w", err)
	}
	keyWatch, err := encryption.NewWatch(cfg.Postgres.Keys, w.Store(), w.Meter("encryption"), log)
	if err != nil {
		return nil, err
	}
	wakeups := timers.NewHints()
	peers, err := newMesh(cfg.Mesh, hints.Deps{
		ID: cfg.Process.ServerID, Installation: w.Database().Installation,
		Log: log.With(slog.String(logging.KeyComponent, "mesh")), Meter: w.Meter("mesh"),
	}, wakeups)
	if err != nil {
		return nil, err
	}
	fired := new(atomic.Int64)
	sweeper, err := timers.New(cfg.Sweeper.Timers, timers.Deps{
		DB: w.DB(), Packer: packer, Keys: cfg.Postgres.Keys, Hints: wakeups, Counters: counters,
		Announce: func(tenant uuid.UUID, queue, partition string, count int) {
			fired.Add(int64(count))
			peers.pushed(tenant, queue, partition, count)
		},
		Log: log.With(slog.String(logging.KeyComponent, component)), Meter: w.Meter(component), Tracers: w.Tracers(),
	})
	if err != nil {
		return nil, fmt.Errorf("build the sweeper: %w", err)
	}
	w.Tell(sweeper.Rates)
	firer := schedules.New(schedules.Deps{
		DB: w.DB(), Log: log.With(slog.String(logging.KeyComponent, "schedules")), Meter: w.Meter("schedules"),
	})
	mover, err := staging.New(cfg.Sweeper.Staging, staging.Deps{
		DB: w.DB(), Packer: packer, Keys: cfg.Postgres.Keys, FireDue: firer.FireDue, Announce: peers.pushed, Counters: counters,
		Log: log.With(slog.String(logging.KeyComponent, stagingComponent)), Meter: w.Meter(stagingComponent), Phases: sweeper.Phases(),
	})
	if err != nil {
		return nil, fmt.Errorf("build the staging loop: %w", err)
	}
	w.OnDatabaseChange(mover.Reset)
	w.OnDatabaseChange(sweeper.DatabaseChanged)
	w.OnDatabaseChange(wakeups.Kick)
	clock := &clockwatch.Watch{Store: w.Store(), Log: log}
	return &App{Worker: w, cfg: cfg, log: log, sweeper: sweeper, mover: mover, mesh: peers, keyWatch: keyWatch, clock: clock, fired: fired}, nil
}

// Run runs the sweeper until ctx ends. A disabled sweeper stays up but does no work.
func (a *App) Run(ctx context.Context) error {
	if !a.cfg.Sweeper.Enabled {
		a.log.WarnContext(ctx, "the sweeper is switched off: timers wait, and expired keys are not pruned",
			slog.String(logging.KeyVariable, "QUEEN_SWEEPER"))
		return a.Worker.Run(ctx)
	}
	// The mesh stops after the loops, so that their last messages are still announced.
	return a.Worker.Run(ctx, a.Database().Loading(a.keyWatch.Component()), a.clock.Component(), a.mesh.Component(),
		lifecycle.Component{Name: component, Run: a.sweeper.Run}, lifecycle.Component{Name: stagingComponent, Run: a.mover.Run})
}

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
