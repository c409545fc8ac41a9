// Package app assembles a maintainer from its parts and runs it.
package app

import (
	"context"
	"log/slog"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/worker"
	"github.com/queenmq/queen/services/maintainer/internal/config"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
	"github.com/queenmq/queen/services/maintainer/internal/stats"
	"github.com/queenmq/queen/services/maintainer/internal/watch"
)

const (
	// purgeEvery is the interval at which pauses that have ended, idle shares and old polls are deleted.
	purgeEvery = time.Minute
	// reviewEvery is about how long retention and statistics lag behind a group that has stopped popping unordered messages.
	reviewEvery = 5 * time.Second
	// An unfinished suspension is tried at this interval, with this wait for open transactions.
	suspensionsEvery = 5 * time.Second
	suspensionsWait  = 2 * time.Second
)

// App is one maintainer.
type App struct {
	*worker.Worker
	log       *slog.Logger
	retention *retention.Retention
	stats     *stats.Reconciler
	watch     *watch.Watch
}

// New assembles a maintainer. It does not connect to the database or listen yet.
func New(ctx context.Context, cfg *config.Config, log *slog.Logger) (*App, error) {
	w, err := worker.New(ctx, worker.Config{
		Service: "maintainer", Process: cfg.Process, Ops: cfg.Ops, Postgres: cfg.Postgres, Metrics: cfg.Jobs.Metrics, Rates: cfg.Rates,
	}, log)
	if err != nil {
		return nil, err
	}
	a := &App{
		Worker: w, log: log,
		retention: retention.New(cfg.Jobs.Retention, retention.Deps{
			DB: w.DB(), Log: log.With(slog.String(logging.KeyComponent, "retention")), Meter: w.Meter("retention"), Tracers: w.Tracers(),
		}),
		stats: stats.New(cfg.Jobs.Stats, stats.Deps{DB: w.DB(), Log: log, Meter: w.Meter("stats")}),
		watch: watch.New(cfg.Jobs.Metrics.MaxQueues, watch.Deps{Store: watch.Database{DB: w.DB()}, Log: log, Meter: w.Meter("watch")}),
	}
	w.Tell(a.retention.Rates)
	return a, nil
}

// Run works until ctx ends.
func (a *App) Run(ctx context.Context) error {
	db := Database{a.DB()}
	return a.Worker.Run(ctx,
		lifecycle.Component{Name: "stats", Run: a.stats.Run},
		lifecycle.Component{Name: "retention", Run: a.retention.Run},
		lifecycle.Component{Name: "watch", Run: a.watch.Run},
		a.loop("pauses", purgeEvery, db.PurgePauses),
		a.loop("shares", purgeEvery, db.PurgeShares),
		a.loop("ranges", reviewEvery, db.ReviewRanges),
		a.loop("polls", purgeEvery, db.PurgePolls),
		a.loop("suspensions", suspensionsEvery, func(ctx context.Context) error { return db.CompleteSuspensions(ctx, suspensionsWait) }),
	)
}

// loop returns a component that calls do at an interval. Errors are logged and do not stop it.
func (a *App) loop(name string, every time.Duration, do func(context.Context) error) lifecycle.Component {
	return lifecycle.Component{Name: name, Run: lifecycle.Loop{Name: name, Interval: every, Log: a.log, RunOnce: do}.Run}
}

// RunOnce runs one retention pass or, if dry is set, reports what one would delete. The error is
// retention.ErrNotLeader if another maintainer is running a pass. The App cannot be used
// afterwards.
func (a *App) RunOnce(ctx context.Context, dry bool) (r retention.Report, err error) {
	pass := a.retention.Once
	if dry {
		pass = a.retention.DryRun
	}
	err = a.Once(ctx, func(ctx context.Context) (err error) {
		r, err = pass(ctx)
		return err
	})
	return r, err
}
