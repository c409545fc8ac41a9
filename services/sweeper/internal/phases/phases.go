// Package phases records the metrics common to the sweeper's phases: firing timers, pruning keys,
// measuring usage and moving staged messages.
package phases

import (
	"context"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
)

// Phase is a part of the pass.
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

// Recorder records metrics by phase. It is safe for concurrent use.
type Recorder struct {
	rows, skipped, locked [phases]meters.Counter
	took                  [phases]atomic.Int64 // last duration, in nanoseconds
}

// New registers the instruments and returns a Recorder.
func New(meter metric.Meter) *Recorder {
	rows := meters.NewCounter(meter, "queen.sweeper.rows", "", "Rows by phase: timers fired or dead-lettered, keys pruned, tenants measured, staged messages moved.")
	skipped := meters.NewCounter(meter, "queen.sweeper.phase_skipped", "", "Times that a due phase was skipped, by phase: switched off, or shed under pressure.")
	locked := meters.NewCounter(meter, "queen.sweeper.skip_locked", "", "Times that a phase found all its rows locked by other sessions, by phase.")
	r := &Recorder{}
	for p := range phases {
		r.rows[p] = rows.With("phase", p.String()).FromZero()
		r.skipped[p] = skipped.With("phase", p.String()).FromZero()
		r.locked[p] = locked.With("phase", p.String()).FromZero()
	}
	meters.Gauges(meter, "queen.sweeper.cycle", "ms", "Duration of the last run of each phase.", func(observe func(float64, ...string)) {
		for p := range phases {
			observe(float64(r.took[p].Load())/float64(time.Millisecond), "phase", p.String())
		}
	})
	return r
}

// Took records the duration of a phase.
func (r *Recorder) Took(p Phase, elapsed time.Duration) { r.took[p].Store(int64(elapsed)) }

// Rows counts the rows that a phase processed.
func (r *Recorder) Rows(ctx context.Context, p Phase, n int) { r.rows[p].Add(ctx, int64(n)) }

// Skipped counts a run of a phase that was skipped.
func (r *Recorder) Skipped(ctx context.Context, p Phase) { r.skipped[p].Add(ctx, 1) }

// Locked counts a run of a phase that found all its rows locked by other sessions.
func (r *Recorder) Locked(ctx context.Context, p Phase) { r.locked[p].Add(ctx, 1) }
