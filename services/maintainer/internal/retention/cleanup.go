package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
)

// cleanUp removes empty partitions that have been idle for CleanupDays. The database applies partitionIdleSeconds.
func (c *pass) cleanUp(ctx context.Context, out *Phase, b budget) error {
	if !c.cfg.Cleanup {
		return nil
	}
	due, err := c.session.ClockDue(ctx, cleanupClock, ClockPeriod)
	if pgdb.DiskFull(err) { // the schedule is only written when it is due
		due, err = true, nil
	}
	if err != nil {
		return fmt.Errorf("read the schedule: %w", err)
	}
	if !due && !c.cleaning {
		return nil
	}
	cutoff := daysBefore(c.plan.Now, c.cfg.CleanupDays)
	for {
		began := time.Now()
		step, err := c.session.CleanupStep(ctx, cutoff, c.cleaned, c.cleanup.rows)
		if isTimeout(err) && ctx.Err() == nil {
			out.TimedOut++
			c.cleanup.timedOut()
			return nil
		}
		if err != nil {
			c.cleaning, c.cleaned = false, PartitionKey{} // start over in the next ClockPeriod
			return err
		}
		c.cleanup.took(time.Since(began))
		out.Partitions += int64(step.Examined)
		out.Rows += step.Deleted
		if c.cleaning, c.cleaned = !step.Done, step.Last; step.Done {
			c.cleaned = PartitionKey{}
			return nil
		}
		if b.over(out.deleted()) {
			out.Unfinished = true
			return nil
		}
	}
}

// purgeMetrics deletes old rows of the metrics tables in batches. An error fails the pass only if
// the session was lost.
func (c *pass) purgeMetrics(ctx context.Context, out *Phase, b budget) error {
	cutoff := daysBefore(c.plan.Now, c.cfg.MetricsDays)
	for {
		rows, err := c.session.PurgeMetrics(ctx, cutoff, c.cfg.BatchSize)
		out.Rows += rows
		if err != nil {
			return c.notPurged(ctx, out, err)
		}
		if rows < int64(c.cfg.BatchSize) { // no table had a full batch
			return nil
		}
		if b.over(true) {
			out.Unfinished = true
			return nil
		}
	}
}

func (c *pass) notPurged(ctx context.Context, out *Phase, err error) error {
	if ctx.Err() != nil || c.lost() {
		return err
	}
	out.Failed++
	if left, ok := c.purgeErrors.Speak(); ok {
		c.log.WarnContext(ctx, "metrics were not purged", slog.Int(logging.KeyNotLogged, left), logging.Err(err))
	}
	return nil
}

// rescan finds and repairs wrong watermarks, which would hide their partitions from the other
// phases.
func (c *pass) rescan(ctx context.Context, out *Phase, b budget) error {
	due, err := c.session.ClockDue(ctx, rescanClock, ClockPeriod)
	if err != nil {
		return unlessDiskFull(fmt.Errorf("read the schedule: %w", err))
	}
	if !due && !c.rescanning {
		return nil
	}
	var deep error
	if due {
		if deep = c.rescanFrom(ctx, deepPosition, func(at uuid.UUID) (uuid.UUID, error) { return c.rescanDeep(ctx, out, b, at) }); c.lost() {
			return deep
		}
	}
	c.rescanning = false
	return errors.Join(deep, c.rescanFrom(ctx, shallowPosition, func(at uuid.UUID) (uuid.UUID, error) { return c.rescanShallow(ctx, out, b, at) }))
}

// rescanFrom resumes from a stored position and stores the one it reaches. After a PostgreSQL error
// it resets the position to the beginning, so that a bad position cannot fail forever.
func (c *pass) rescanFrom(ctx context.Context, position string, steps func(at uuid.UUID) (uuid.UUID, error)) error {
	at, err := c.session.Position(ctx, position)
	if err == nil {
		at, err = steps(at)
	}
	if err != nil {
		err, at = fmt.Errorf("rescan from %s: %w", position, err), uuid.Nil
		if ctx.Err() != nil || c.lost() {
			return err
		}
	}
	if keep := unlessDiskFull(c.session.SetPosition(ctx, position, at)); keep != nil {
		err = errors.Join(err, fmt.Errorf("save %s: %w", position, keep))
	}
	return err
}

// rescanDeep compares each partition's watermark with its first row, until the last partition or
// for RescanTime.
func (c *pass) rescanDeep(ctx context.Context, out *Phase, b budget, at uuid.UUID) (uuid.UUID, error) {
	for {
		w, ok, err := c.rescanStep(ctx, out, at, true)
		if err != nil || !ok {
			return at, err
		}
		if at = w.Last; w.End {
			return uuid.Nil, nil
		}
		if time.Since(b.began) >= RescanTime {
			return at, nil
		}
	}
}

// rescanShallow checks watermarks against offsets, reading only partition rows. It continues while
// it finds something to repair.
func (c *pass) rescanShallow(ctx context.Context, out *Phase, b budget, at uuid.UUID) (uuid.UUID, error) {
	for {
		w, ok, err := c.rescanStep(ctx, out, at, false)
		if err != nil || !ok {
			return at, err
		}
		if at = w.Last; w.End {
			return uuid.Nil, nil
		}
		if w.Repaired == 0 {
			return at, nil
		}
		if b.over(true) {
			out.Unfinished, c.rescanning = true, true
			return at, nil
		}
	}
}

// rescanStep runs one step. ok is false if the step timed out or failed.
func (c *pass) rescanStep(ctx context.Context, out *Phase, at uuid.UUID, deep bool) (w Walk, ok bool, err error) {
	w, err = c.session.WalkStep(ctx, at, rescanPartitions, deep)
	if isTimeout(err) && ctx.Err() == nil {
		out.TimedOut++
		return w, false, nil
	}
	out.Partitions += int64(w.Examined)
	out.Rows += int64(w.Repaired)
	return w, err == nil, unlessDiskFull(err)
}

// rowPhase is the state of a phase that repeats one step until it deletes nothing.
type rowPhase struct {
	size     stepSize
	throttle throttle
	behind   bool // the last run ran out of time
}

func (l *leader) newRowPhase() rowPhase {
	return rowPhase{size: newStepSize(l.cfg.BatchSize), throttle: l.newThrottle()}
}

func (p *rowPhase) run(ctx context.Context, out *Phase, b budget, step func(ctx context.Context, rows int) (int64, error)) error {
	defer func() { p.behind = out.Unfinished }()
	for {
		began := time.Now()
		rows, err := step(ctx, p.size.rows)
		out.Rows += rows
		if isTimeout(err) && ctx.Err() == nil {
			out.TimedOut++
			p.size.timedOut()
			return nil
		}
		if err != nil || rows == 0 {
			return err
		}
		took := time.Since(began)
		p.size.took(took)
		p.throttle(ctx, took)
		if b.over(true) {
			out.Unfinished = true
			return nil
		}
	}
}

// removeDeleted removes the rows of deleted queues and erased tenants. They take turns, and a failure of one
// does not stop the other.
func (c *pass) removeDeleted(ctx context.Context, out *Phase, b budget) error {
	return c.deletion.run(ctx, out, b, func(ctx context.Context, rows int) (int64, error) {
		deleted, deletionErr := c.session.DeletionStep(ctx, rows)
		erased, erasureErr := c.session.ErasureStep(ctx, rows)
		return deleted + erased, cmp.Or(deletionErr, erasureErr)
	})
}

// expireTraces deletes the traces that are older than TraceDays.
func (c *pass) expireTraces(ctx context.Context, out *Phase, b budget) error {
	if c.cfg.TraceDays == 0 {
		return nil
	}
	return c.traces.run(ctx, out, b, func(ctx context.Context, rows int) (int64, error) {
		return c.session.ExpireTraces(ctx, daysBefore(c.plan.Now, c.cfg.TraceDays), rows)
	})
}

// deletedRows forecasts removeDeleted.
func (f *forecast) deletedRows(ctx context.Context, out *Phase) (err error) {
	out.Queues, out.Rows, err = f.session.ForecastDeletion(ctx)
	return err
}

// oldTraces forecasts expireTraces.
func (f *forecast) oldTraces(now time.Time) phaseFunc {
	return func(ctx context.Context, out *Phase) (err error) {
		if f.cfg.TraceDays > 0 {
			out.Rows, err = f.session.ForecastTraces(ctx, daysBefore(now, f.cfg.TraceDays))
		}
		return err
	}
}
