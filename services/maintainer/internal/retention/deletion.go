package retention

import (
	"cmp"
	"context"
	"time"
)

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
func (c *cycle) removeDeleted(ctx context.Context, out *Phase, b budget) error {
	return c.deletion.run(ctx, out, b, func(ctx context.Context, rows int) (int64, error) {
		deleted, deletionErr := c.session.DeletionStep(ctx, rows)
		erased, erasureErr := c.session.ErasureStep(ctx, rows)
		return deleted + erased, cmp.Or(deletionErr, erasureErr)
	})
}

// expireTraces deletes the traces that are older than TraceDays.
func (c *cycle) expireTraces(ctx context.Context, out *Phase, b budget) error {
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
