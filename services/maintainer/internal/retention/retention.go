package retention

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/pgdb"
)

// Deps are the dependencies of a Retention.
type Deps struct {
	DB      *pgdb.DB
	Log     *slog.Logger
	Meter   metric.Meter
	Tracers trace.TracerProvider // nil disables tracing
}

// Retention runs the passes of one replica. Its methods are safe for concurrent use, because the
// advisory lock serializes their work.
type Retention struct {
	cfg     Config
	replica uuid.UUID // identifies this process as the leader of a pass
	open    opener
	log     *slog.Logger
	metrics *metrics
	tracer  trace.Tracer
}

// New returns a Retention. It does not connect to the database.
func New(cfg Config, deps Deps) *Retention {
	db := Database{deps.DB}
	return newRetention(cfg, deps, sessions(db), db.LedLatestCycle)
}

func newRetention(cfg Config, deps Deps, open opener, led leaderCheck) *Retention {
	replica := uuid.New()
	m := newMetrics(deps.Meter, func(ctx context.Context) (bool, error) { return led(ctx, replica) })
	if deps.Tracers == nil {
		deps.Tracers = noop.NewTracerProvider()
	}
	return &Retention{
		cfg: cfg, replica: replica, open: open, log: deps.Log, metrics: m,
		tracer: deps.Tracers.Tracer(traceScope),
	}
}

// The overhead of passes takes one part in overheadShare of the time at most, unless their interval would exceed maxStretchedInterval.
const (
	overheadShare        = 20
	maxStretchedInterval = time.Minute
)

// Run runs a pass every Interval until ctx ends. Errors are logged and do not stop it. If a pass
// runs out of time while deleting, the next one starts immediately.
func (r *Retention) Run(ctx context.Context) error {
	l := r.newLeader()
	defer l.close(ctx)
	j := newPassLog(r.log)
	var before time.Duration // the overhead of the pass before
	for ctx.Err() == nil {
		began := time.Now()
		report, err := l.pass(ctx)
		j.pass(ctx, report, err)
		// One slow pass says little, so the interval follows the faster of the last two.
		next := began.Add(max(r.cfg.Interval, min(overheadShare*min(before, report.overhead()), maxStretchedInterval)))
		before = report.overhead()
		if err == nil && report.backlog() {
			next = time.Now()
		}
		r.waitForPass(ctx, l, j, next)
	}
	return nil
}

// waitForPass sleeps until the next pass, and makes an eviction-only run whenever an eviction
// becomes due before then.
func (r *Retention) waitForPass(ctx context.Context, l *leader, j *passLog, next time.Time) {
	for ctx.Err() == nil {
		at, ok := l.nextEvictionRun()
		if !ok || !at.Before(next) {
			lifecycle.Sleep(ctx, time.Until(next))
			return
		}
		if !lifecycle.Sleep(ctx, time.Until(at)) {
			return
		}
		report, err := l.evict(ctx)
		j.evictionRun(ctx, report, err)
	}
}

// Once runs one pass immediately. The report is valid even if there is an error. The error is
// ErrNotLeader if another replica is running a pass.
func (r *Retention) Once(ctx context.Context) (Report, error) {
	l := r.newLeader()
	l.single = true
	defer l.close(ctx)
	return l.pass(ctx)
}

// These are the outcomes of a pass, used as metric label values.
const (
	outcomeSkipped = "skipped" // another replica leads
	outcomeFailed  = "failed"
	outcomeSwept   = "swept"
	outcomeIdle    = "idle"
)

func outcome(report Report, err error) string {
	switch {
	case errors.Is(err, ErrNotLeader):
		return outcomeSkipped
	case err != nil:
		return outcomeFailed
	case report.Deleted():
		return outcomeSwept
	}
	return outcomeIdle
}
