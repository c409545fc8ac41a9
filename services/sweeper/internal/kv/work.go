package kv

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
)

// expire prunes until no expired key is left or limit has passed; 0 means no limit. It stops after
// a call that deletes less than a full batch or nothing, because any remaining keys are locked.
func (u *Maintenance) expire(ctx context.Context, shards []int16, limit time.Duration) (out store.KVExpired, err error) {
	ctx, span := u.tracer.Start(ctx, "keys prune")
	defer span.End()
	began, sum := time.Now(), 0
	for more := true; more; {
		if out, err = u.db.KVExpire(ctx, shards, u.cfg.ExpireBatch); err != nil {
			u.found = true // assume that there is work, since the result is unknown
			return store.KVExpired{Deleted: sum}, u.failed(ctx, &u.prune, err)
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
func (u *Maintenance) measure(ctx context.Context, shards []int16) (store.KVUsage, error) {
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
	if store.Classify(err) == store.RetryLater {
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
