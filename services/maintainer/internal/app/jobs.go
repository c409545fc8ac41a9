package app

import (
	"context"
	"log/slog"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/worker"
	"github.com/queenmq/queen/services/maintainer/internal/config"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
	"github.com/queenmq/queen/services/maintainer/internal/stats"
	"github.com/queenmq/queen/services/maintainer/internal/watch"
)

// purgeEvery is the interval at which pauses that have ended and old polls are deleted.
const purgeEvery = time.Minute

// An unfinished suspension is tried at this interval, with this wait for open transactions.
const (
	suspensionsEvery = 5 * time.Second
	suspensionsWait  = 2 * time.Second
)

// jobs are the background loops of a maintainer.
type jobs struct {
	retention   *retention.Retention
	stats       *stats.Reconciler
	watch       *watch.Watch
	pauses      lifecycle.Loop
	polls       lifecycle.Loop
	suspensions lifecycle.Loop
}

// newJobs builds the jobs without starting them.
func newJobs(w *worker.Worker, cfg config.Jobs, log *slog.Logger) *jobs {
	st, j := w.Store(), &jobs{}
	j.retention = retention.New(retention.Config{
		Interval: cfg.Retention.Interval, BatchSize: cfg.Retention.BatchSize,
		Cleanup: cfg.Retention.Cleanup, CleanupAge: cfg.Retention.CleanupAge(), MetricsAge: cfg.Retention.MetricsAge(),
		TraceAge: cfg.Retention.TraceAge(),
	}, retention.Deps{Store: st, Log: log.With(slog.String(logging.KeyComponent, "retention")), Meter: w.Meter("retention"), Tracers: w.Tracers()})
	j.stats = stats.New(stats.Config{
		Interval: cfg.Stats.Interval, RetainedBytesInterval: cfg.Stats.RetainedBytesInterval,
	}, stats.Deps{Store: st, Log: log, Meter: w.Meter("stats")})
	j.watch = watch.New(watch.Config{MaxQueues: cfg.Metrics.MaxQueues}, watch.Deps{Store: st, Log: log, Meter: w.Meter("watch")})
	j.pauses = lifecycle.Loop{Name: "pauses", Interval: purgeEvery, Log: log, RunOnce: st.PurgePauses}
	j.polls = lifecycle.Loop{Name: "polls", Interval: purgeEvery, Log: log, RunOnce: st.PurgePolls}
	j.suspensions = lifecycle.Loop{Name: "suspensions", Interval: suspensionsEvery, Log: log, RunOnce: func(ctx context.Context) error {
		return st.CompleteSuspensions(ctx, suspensionsWait)
	}}
	return j
}

// components returns the jobs as lifecycle components.
func (j *jobs) components() []lifecycle.Component {
	return []lifecycle.Component{
		{Name: "stats", Run: j.stats.Run},
		{Name: "retention", Run: j.retention.Run},
		{Name: "watch", Run: j.watch.Run},
		{Name: "pauses", Run: j.pauses.Run},
		{Name: "polls", Run: j.polls.Run},
		{Name: "suspensions", Run: j.suspensions.Run},
	}
}
