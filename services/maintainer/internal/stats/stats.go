// Package stats keeps queen.stats up to date. It refreshes the statistics of all queues, namespaces
// and tasks, and less often measures their retained bytes.
//
// Every replica runs it. A database lock serializes the replicas and the schedules are stored in
// the database, so two replicas do no more work than one, and either can continue without the
// other.
package stats

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
)

const (
	// sleepAfterRefresh and sleepAfterStep are the minimum sleep after work, as a multiple of its
	// duration. They limit refreshes to about a twentieth of the time, and the measurement of
	// retained bytes, which is not urgent, to a fifth.
	sleepAfterRefresh = 20
	sleepAfterStep    = 4

	// busyPause is the delay before trying again when another replica holds the lock. The holder
	// usually needs a few tenths of a second.
	busyPause = time.Second

	// errorLogInterval is the minimum time between log lines about failures.
	errorLogInterval = 30 * time.Second
)

// Config holds the intervals of the two jobs.
type Config struct {
	// Interval is the time from the start of one refresh to the start of the next.
	Interval time.Duration `envconfig:"STATS_INTERVAL_MS" default:"10000" between:"0,86_400_000" floor:"1000"`
	// RetainedBytesInterval is the same for the measurement of retained bytes, the only statistic that
	// requires reading segments.
	RetainedBytesInterval time.Duration `envconfig:"RETAINED_BYTES_INTERVAL_MS" default:"600000" between:"0,86_400_000" floor:"1000"`
}

// Deps are the dependencies of a Reconciler.
type Deps struct {
	DB    *pgdb.DB
	Log   *slog.Logger
	Meter metric.Meter
}

// measurement is one pass over the retained bytes, made in steps.
type measurement interface {
	Step(ctx context.Context) (Turn, error)
	Finished() bool
}

// Reconciler maintains the statistics. Its methods are not safe for concurrent use, but replicas in
// other processes may run at the same time.
type Reconciler struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics

	refresh func(ctx context.Context, every time.Duration) (Turn, Summary, error)
	begin   func(ctx context.Context, every time.Duration) (measurement, Turn, error)

	refreshing, measuring job
	measurement           measurement // the measurement in progress, or nil
	measureBegan          time.Time   // its start
	errors                logging.Quiet
}

// job is the schedule of the refresh or of the measurement.
type job struct {
	name     string
	next     time.Time // time of the next attempt
	failures int       // consecutive failures
}

// New returns a Reconciler whose jobs are both due.
func New(cfg Config, deps Deps) *Reconciler {
	db := Database{deps.DB}
	return &Reconciler{
		cfg: cfg, metrics: newMetrics(deps.Meter), log: deps.Log.With(slog.String(logging.KeyComponent, "stats")),
		refresh: db.RefreshStats,
		begin: func(ctx context.Context, every time.Duration) (measurement, Turn, error) {
			w, turn, err := db.BeginRetainedBytes(ctx, every)
			if w == nil {
				return nil, turn, err
			}
			return w, turn, err
		},
		errors: logging.Quiet{Every: errorLogInterval}, refreshing: job{name: refreshJob}, measuring: job{name: retainedJob},
	}
}

// Run runs both jobs until ctx ends. Errors do not stop it.
func (r *Reconciler) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		now := time.Now()
		if !now.Before(r.refreshing.next) {
			pause := r.tryRefresh(ctx)
			r.refreshing.next = time.Now().Add(pause)
		}
		// Measure after refreshing, because the first refresh creates the rows.
		if !now.Before(r.measuring.next) {
			pause := r.tryMeasure(ctx)
			r.measuring.next = time.Now().Add(pause)
		}
		next := r.refreshing.next
		if r.measuring.next.Before(next) {
			next = r.measuring.next
		}
		lifecycle.Sleep(ctx, time.Until(next))
	}
	return nil
}

// tryRefresh refreshes the statistics if that is due, and returns the delay until the next attempt.
func (r *Reconciler) tryRefresh(ctx context.Context) time.Duration {
	began := time.Now()
	turn, sum, err := r.refresh(ctx, r.cfg.Interval)
	elapsed := time.Since(began)
	r.metrics.took(ctx, refreshJob, turn, elapsed, err)
	if err != nil {
		return r.failed(ctx, &r.refreshing, elapsed, err)
	}
	r.refreshing.failures = 0
	if turn.State != Done {
		return r.skipped(turn, r.cfg.Interval)
	}
	r.log.DebugContext(ctx, "statistics refreshed", slog.Int64(logging.KeyQueues, sum.Queues), slog.Int64(logging.KeyPartitions, sum.Partitions),
		slog.Duration(logging.KeyElapsed, elapsed))
	return max(r.cfg.Interval-elapsed, sleepAfterRefresh*elapsed)
}

// tryMeasure starts a measurement if one is due, or runs its next step. It returns the delay until
// the next attempt.
func (r *Reconciler) tryMeasure(ctx context.Context) time.Duration {
	began := time.Now()
	if r.measurement == nil {
		w, turn, err := r.begin(ctx, r.cfg.RetainedBytesInterval)
		if err != nil || turn.State != Done {
			r.metrics.took(ctx, retainedJob, turn, time.Since(began), err)
			if err != nil {
				return r.failed(ctx, &r.measuring, time.Since(began), err)
			}
			return r.skipped(turn, r.cfg.RetainedBytesInterval)
		}
		r.measurement, r.measureBegan = w, began
	}
	turn, err := r.measurement.Step(ctx)
	elapsed := time.Since(began)
	if err != nil {
		r.metrics.took(ctx, retainedJob, turn, elapsed, err)
		return r.failed(ctx, &r.measuring, elapsed, err)
	}
	r.measuring.failures = 0
	switch {
	case turn.State == Busy:
		return busyPause
	case r.measurement.Finished():
		return r.measured(ctx, turn)
	}
	return sleepAfterStep * elapsed
}

// measured ends a measurement.
func (r *Reconciler) measured(ctx context.Context, turn Turn) time.Duration {
	elapsed := time.Since(r.measureBegan)
	r.measurement = nil
	r.metrics.took(ctx, retainedJob, turn, elapsed, nil)
	r.log.DebugContext(ctx, "retained bytes measured", slog.Duration(logging.KeyElapsed, elapsed))
	return max(r.cfg.RetainedBytesInterval-elapsed, 0)
}

// skipped returns the delay after an attempt that was too early or found the lock held.
func (r *Reconciler) skipped(turn Turn, interval time.Duration) time.Duration {
	if turn.State == Early {
		return turn.Wait
	}
	return min(interval, busyPause)
}

// failed logs a failure and returns the delay before the next attempt: a growing backoff, but at
// least the usual sleep for the work that the database did.
func (r *Reconciler) failed(ctx context.Context, l *job, elapsed time.Duration, err error) time.Duration {
	pause := lifecycle.Backoff(l.failures, lifecycle.LoopBackoffMin, lifecycle.LoopBackoffMax)
	if !errors.Is(err, pgdb.ErrPool) { // without a connection, the database did no work
		pause = max(pause, sleepAfterRefresh*elapsed)
	}
	l.failures++
	if ctx.Err() != nil { // the error was caused by shutdown
		return pause
	}
	if left, ok := r.errors.Speak(); ok {
		r.log.WarnContext(ctx, "statistics update failed and will be retried", slog.String(logging.KeyLane, l.name),
			slog.Int(logging.KeyAttempt, l.failures), slog.Duration(logging.KeyDelay, pause), slog.Int(logging.KeyNotLogged, left), logging.Err(err))
	}
	return pause
}
