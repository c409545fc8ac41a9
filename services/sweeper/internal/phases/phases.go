// Package phases records the metrics common to the sweeper's phases: firing timers, pruning keys,
// measuring usage and moving staged messages.
package phases

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// Phase is a part of the cycle.
type Phase int

// These are the phases, each with the meaning of its row count.
const (
	Fire   Phase = iota // timers delivered or dead-lettered
	Prune               // keys deleted
	Rollup              // tenants measured
	Move                // staged messages stored, dropped as duplicates or dead-lettered
	phases
)

// String returns the metric label of the phase.
func (p Phase) String() string { return [phases]string{"fire", "prune", "rollup", "move"}[p] }

// Recorder records metrics by phase. It is safe for concurrent use, and a nil Recorder does
// nothing.
type Recorder struct {
	rows, skipped, locked metric.Int64Counter
	labels                [phases]metric.MeasurementOption
	took                  [phases]atomic.Int64 // last duration, in nanoseconds
	slept                 atomic.Int64         // last sleep, in nanoseconds
}

// New registers the instruments and returns a Recorder.
func New(meter metric.Meter) (*Recorder, error) {
	r := &Recorder{}
	var errs [5]error
	r.rows, errs[0] = meter.Int64Counter("queen.sweeper.rows",
		metric.WithDescription("Rows by phase: timers fired or dead-lettered, keys pruned, tenants measured, staged messages moved."))
	r.skipped, errs[1] = meter.Int64Counter("queen.sweeper.phase_skipped",
		metric.WithDescription("Times that a due phase was skipped, by phase: switched off, or shed under pressure."))
	r.locked, errs[2] = meter.Int64Counter("queen.sweeper.skip_locked",
		metric.WithDescription("Times that a phase found all its rows locked by other sessions, by phase."))
	_, errs[3] = meter.Float64ObservableGauge("queen.sweeper.cycle", metric.WithUnit("ms"),
		metric.WithDescription("Duration of the last run of each phase."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			for p := range phases {
				o.Observe(millis(&r.took[p]), r.labels[p])
			}
			return nil
		}))
	_, errs[4] = meter.Float64ObservableGauge("queen.sweeper.sleep", metric.WithUnit("ms"),
		metric.WithDescription("Duration of the last pause between two cycles."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			o.Observe(millis(&r.slept))
			return nil
		}))
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("create the metrics of phases: %w", err)
	}
	for p := range phases {
		r.labels[p] = metric.WithAttributeSet(attribute.NewSet(attribute.String("phase", p.String())))
		for _, c := range []metric.Int64Counter{r.rows, r.skipped, r.locked} { // create the series at startup
			c.Add(context.Background(), 0, r.labels[p])
		}
	}
	return r, nil
}

func millis(ns *atomic.Int64) float64 { return float64(ns.Load()) / float64(time.Millisecond) }

// Took records the duration of a phase.
func (r *Recorder) Took(p Phase, elapsed time.Duration) {
	if r != nil {
		r.took[p].Store(int64(elapsed))
	}
}

// Slept records the sleep after a cycle.
func (r *Recorder) Slept(pause time.Duration) {
	if r != nil {
		r.slept.Store(int64(pause))
	}
}

// Rows counts the rows that a phase processed.
func (r *Recorder) Rows(ctx context.Context, p Phase, n int) {
	if r != nil {
		r.rows.Add(ctx, int64(n), r.labels[p])
	}
}

// Skipped counts a run of a phase that was skipped.
func (r *Recorder) Skipped(ctx context.Context, p Phase) {
	if r != nil {
		r.skipped.Add(ctx, 1, r.labels[p])
	}
}

// Locked counts a run of a phase that found all its rows locked by other sessions.
func (r *Recorder) Locked(ctx context.Context, p Phase) {
	if r != nil {
		r.locked.Add(ctx, 1, r.labels[p])
	}
}
