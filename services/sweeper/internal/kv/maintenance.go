// Package kv prunes expired keys and measures tenant usage (the rollup). Both tasks run in the
// background of the timer loop, one at a time, rollup first, each on its own schedule.
//
// Reads already hide expired keys, so the only symptom of a late prune is a growing table. Every
// prune therefore reports how many expired keys remain, even if it deleted none.
//
// Either task may be skipped under pressure. A task whose procedure is missing or not permitted
// (SQLSTATE class 42) is disabled until the process restarts.
package kv

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
)

const (
	// PruneTime is the time limit of one prune. The next prune continues the work.
	PruneTime = 500 * time.Millisecond
	// TenantsMax is the number of largest tenants that get their own gauges.
	TenantsMax = 200
	// tenantsCounted is the maximum number of tenants that a rollup returns.
	tenantsCounted = 10_000
	// errorLogInterval is the minimum time between log lines about failures.
	errorLogInterval = 30 * time.Second
)

// Config holds the variables of key maintenance.
type Config struct {
	// ExpireEvery is the interval between prunes of expired keys, and ExpireBatch is the number of
	// rows per call. UsageEvery is the interval between measurements of tenant usage.
	ExpireEvery time.Duration `envconfig:"QUEEN_KV_EXPIRE_EVERY_MS" default:"1000" between:"1,86_400_000" floor:"1"`
	ExpireBatch int           `envconfig:"QUEEN_KV_EXPIRE_BATCH" default:"1000" between:"1,100_000" floor:"1"`
	UsageEvery  time.Duration `envconfig:"QUEEN_KV_USAGE_EVERY_MS" default:"300000" between:"1000,86_400_000" floor:"1000"`
}

// Idle slows the tasks down while there is nothing to do. After more than After passes without timers
// or expired keys, both intervals keep doubling, up to Max.
type Idle struct {
	After int
	Max   time.Duration
}

// Store is Database, or the fake of a test.
type Store interface {
	KVExpire(ctx context.Context, shards []int16, rows int) (Expired, error)
	KVMeasure(ctx context.Context, shards []int16, tenants int) (Usage, error)
	SweepTables(ctx context.Context) ([]TableSize, error)
}

// Deps are the dependencies of a Maintenance.
type Deps struct {
	Store  Store
	Log    *slog.Logger
	Meter  metric.Meter
	Tracer trace.Tracer
	// Phases records the metrics shared with the timer loop.
	Phases *phases.Recorder
}

// Shed selects the tasks to skip under pressure.
type Shed int

// These are the levels of Shed, in order of increasing pressure.
const (
	ShedNothing Shed = iota
	ShedPrune
	ShedRollup // skips the prune too
)

// Pass is the state of the timer loop that StartDue needs.
type Pass struct {
	Shards []int16
	Shed   Shed
	// Empty is set if no timers exist.
	Empty bool
}

// Maintenance schedules and runs the prune and the rollup. Its methods, except Pruned, must be
// called from one goroutine.
type Maintenance struct {
	cfg     Config
	idle    Idle
	db      Store
	log     *slog.Logger
	metrics *metrics
	tracer  trace.Tracer
	phases  *phases.Recorder
	errors  logging.Quiet

	pruned        atomic.Int64
	prune, rollup task
	empty         int           // consecutive passes without timers or expired keys
	found         bool          // the last prune found expired keys
	running       chan struct{} // closed when the background run ends; nil if none was started
	stopped       sync.WaitGroup
}

// Pruned returns the number of expired keys deleted since the process started. It is safe for
// concurrent use.
func (u *Maintenance) Pruned() int64 { return u.pruned.Load() }

// task is the prune or the rollup, with its schedule.
type task struct {
	phase    phases.Phase
	schedule schedule
	off      atomic.Bool  // disabled because its procedure is missing
	done     atomic.Int64 // last completion, in Unix nanoseconds
}

// New returns a Maintenance whose tasks are both due.
func New(cfg Config, idle Idle, deps Deps) *Maintenance {
	u := &Maintenance{
		cfg: cfg, idle: idle, db: deps.Store, log: deps.Log, tracer: deps.Tracer, phases: deps.Phases, errors: logging.Quiet{Every: errorLogInterval},
		prune:  task{phase: phases.Prune, schedule: schedule{every: cfg.ExpireEvery, most: idle.Max}},
		rollup: task{phase: phases.Rollup, schedule: schedule{every: cfg.UsageEvery, most: idle.Max}},
	}
	u.metrics = newMetrics(deps.Meter, &u.prune, &u.rollup)
	return u
}

// StartDue starts the due tasks in the background, unless the previous run is still in progress.
func (u *Maintenance) StartDue(ctx context.Context, c Pass) {
	if u.busy() {
		return
	}
	u.trackIdle(c.Empty)
	now := time.Now()
	rollup := u.shouldRun(ctx, &u.rollup, now, c.Shed >= ShedRollup)
	prune := u.shouldRun(ctx, &u.prune, now, c.Shed >= ShedPrune)
	if !rollup && !prune {
		return
	}
	done := make(chan struct{})
	u.running = done
	u.stopped.Go(func() {
		defer close(done)
		u.run(ctx, c.Shards, rollup, prune)
	})
}

// Next returns when the next task is due. It returns false while a run is in progress; the next
// pass notices when that has ended.
func (u *Maintenance) Next() (at time.Time, ok bool) {
	if u.busy() {
		return time.Time{}, false
	}
	for _, p := range []*task{&u.prune, &u.rollup} {
		if next := p.schedule.next(); !p.off.Load() && (!ok || next.Before(at)) {
			at, ok = next, true
		}
	}
	return at, ok
}

// Wait waits for the run in progress.
func (u *Maintenance) Wait() { u.stopped.Wait() }

// Result is the result of Once.
type Result struct {
	Expired Expired // Deleted is the sum of all calls
	Usage   Usage
}

// Once measures and prunes immediately, ignoring the schedules. It runs to completion or until ctx
// ends.
func (u *Maintenance) Once(ctx context.Context, shards []int16) (r Result, err error) {
	usage, err1 := u.measure(ctx, shards)
	expired, err2 := u.expire(ctx, shards, 0)
	return Result{Expired: expired, Usage: usage}, errors.Join(err1, err2)
}

func (u *Maintenance) busy() bool {
	if u.running == nil {
		return false
	}
	select {
	case <-u.running:
		u.running = nil
		return false
	default:
		return true
	}
}

// trackIdle counts consecutive idle passes. The first pass with work resets both intervals.
func (u *Maintenance) trackIdle(empty bool) {
	if empty && !u.found {
		u.empty++
		return
	}
	u.empty = 0
	u.prune.schedule.doublings, u.rollup.schedule.doublings = 0, 0
}

// shouldRun reports whether a task must run now. It advances the schedule of a due task even if
// the task is shed.
func (u *Maintenance) shouldRun(ctx context.Context, p *task, now time.Time, shed bool) bool {
	if p.off.Load() || now.Before(p.schedule.next()) {
		return false
	}
	p.schedule.start(now, u.empty > u.idle.After)
	if shed {
		u.metrics.ran(ctx, p, outcomeShed)
		u.phases.Skipped(ctx, p.phase)
		return false
	}
	return true
}

// expire prunes until no expired key is left or limit has passed; 0 means no limit. It stops after
// a call that deletes less than a full batch or nothing, because any remaining keys are locked.
func (u *Maintenance) expire(ctx context.Context, shards []int16, limit time.Duration) (out Expired, err error) {
	ctx, span := u.tracer.Start(ctx, "keys prune")
	defer span.End()
	began, sum := time.Now(), 0
	for more := true; more; {
		if out, err = u.db.KVExpire(ctx, shards, u.cfg.ExpireBatch); err != nil {
			u.found = true // assume that there is work, since the result is unknown
			return Expired{Deleted: sum}, u.failed(ctx, &u.prune, err)
		}
		u.metrics.expired(ctx, out)
		u.phases.Rows(ctx, phases.Prune, out.Deleted)
		u.pruned.Add(int64(out.Deleted))
		sum += out.Deleted
		more = !out.Done && out.Deleted > 0 && (limit == 0 || time.Since(began) < limit)
	}
	u.found = sum > 0 || out.Unpruned > 0
	if sum == 0 && out.Unpruned > 0 {
		u.phases.Locked(ctx, phases.Prune)
	}
	u.done(ctx, &u.prune, began, slog.Int(logging.KeyPruned, sum), slog.Int(logging.KeyUnpruned, out.Unpruned))
	out.Deleted = sum
	return out, nil
}

// run runs the selected tasks. Failures are logged, and the next run tries again.
func (u *Maintenance) run(ctx context.Context, shards []int16, rollup, prune bool) {
	if rollup {
		_, _ = u.measure(ctx, shards)
	}
	if prune {
		_, _ = u.expire(ctx, shards, PruneTime)
	}
}

// measure records the usage of all tenants and the sizes of the tables.
func (u *Maintenance) measure(ctx context.Context, shards []int16) (Usage, error) {
	ctx, span := u.tracer.Start(ctx, "keys rollup")
	defer span.End()
	began := time.Now()
	usage, err := u.db.KVMeasure(ctx, shards, tenantsCounted)
	if err != nil {
		return usage, u.failed(ctx, &u.rollup, err)
	}
	u.metrics.measured(usage)
	u.phases.Rows(ctx, phases.Rollup, len(usage.Tenants))
	sizes, err := u.db.SweepTables(ctx)
	if err != nil {
		return usage, u.failed(ctx, &u.rollup, err)
	}
	u.metrics.sized(sizes)
	u.done(ctx, &u.rollup, began, slog.Int(logging.KeyTenants, len(usage.Tenants)), slog.Bool(logging.KeySampled, usage.Sampled))
	return usage, nil
}

func (u *Maintenance) done(ctx context.Context, p *task, began time.Time, attrs ...slog.Attr) {
	elapsed := time.Since(began)
	p.done.Store(time.Now().UnixNano())
	u.metrics.ran(ctx, p, outcomeDone)
	u.metrics.duration.With("phase", p.phase.String()).Record(ctx, elapsed.Seconds())
	u.phases.Took(p.phase, elapsed)
	u.log.LogAttrs(ctx, slog.LevelDebug, "key maintenance finished",
		append(attrs, slog.String(logging.KeyPhase, p.phase.String()), slog.Duration(logging.KeyElapsed, elapsed))...)
}

// failed logs a failure, and disables a task whose procedure is missing.
func (u *Maintenance) failed(ctx context.Context, p *task, err error) error {
	err = fmt.Errorf("%s: %w", p.phase, err)
	trace.SpanFromContext(ctx).SetStatus(codes.Error, err.Error())
	if ctx.Err() != nil { // the error was caused by shutdown
		return err
	}
	u.metrics.ran(ctx, p, outcomeFailed)
	if sqlcall.Classify(err) == sqlcall.RetryLater {
		p.off.Store(true)
		u.log.WarnContext(ctx, "a key maintenance task is disabled until the sweeper is restarted: the schema lacks a required object or privilege",
			slog.String(logging.KeyPhase, p.phase.String()), logging.Err(err))
		return err
	}
	if left, ok := u.errors.Speak(); ok {
		u.log.WarnContext(ctx, "key maintenance failed and will be retried", slog.String(logging.KeyPhase, p.phase.String()),
			slog.Int(logging.KeyNotLogged, left), logging.Err(err))
	}
	return err
}

// schedule decides when a periodic task runs next.
type schedule struct {
	every, most time.Duration // normal interval, and longest interval while idle
	began       time.Time     // start of the last run; zero before the first
	doublings   int           // how often the interval has doubled while idle
}

// next returns the time of the next run.
func (g *schedule) next() time.Time {
	if g.began.IsZero() {
		return time.Time{}
	}
	return g.began.Add(lifecycle.Doubled(g.doublings, g.every, max(g.most, g.every)))
}

// start records a run that begins now. Each idle run doubles the interval.
func (g *schedule) start(now time.Time, idle bool) {
	g.began = now
	if idle {
		g.doublings++
	} else {
		g.doublings = 0
	}
}
