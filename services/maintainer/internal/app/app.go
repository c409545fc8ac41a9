package app

import (
	"context"
	"log/slog"

	"github.com/queenmq/queen/pkg/worker"
	"github.com/queenmq/queen/services/maintainer/internal/config"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

// App is one maintainer.
type App struct {
	*worker.Worker
	jobs *jobs
}

// New assembles a maintainer. It does not connect to the database or listen yet.
func New(ctx context.Context, cfg *config.Config, log *slog.Logger) (*App, error) {
	w, err := worker.New(ctx, worker.Config{
		Service: "maintainer", Process: cfg.Process, Ops: cfg.Ops, Postgres: cfg.Postgres, Metrics: cfg.Jobs.Metrics, Rates: cfg.Rates,
	}, log)
	if err != nil {
		return nil, err
	}
	j := newJobs(w, cfg.Jobs, log)
	w.Tell(j.retention.Rates)
	return &App{Worker: w, jobs: j}, nil
}

// Run works until ctx ends.
func (a *App) Run(ctx context.Context) error { return a.Worker.Run(ctx, a.jobs.components()...) }

// RunOnce runs one retention cycle or, if dry is set, reports what one would delete. The error is
// retention.ErrNotLeader if another maintainer is running a cycle. The App cannot be used
// afterwards.
func (a *App) RunOnce(ctx context.Context, dry bool) (r retention.Report, err error) {
	cycle := a.jobs.retention.Once
	if dry {
		cycle = a.jobs.retention.DryRun
	}
	err = a.Once(ctx, func(ctx context.Context) (err error) {
		r, err = cycle(ctx)
		return err
	})
	return r, err
}
