package dbcall

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/telemetry"
)

// This file records the number, size and duration of the database calls that push, pop and
// acknowledge messages. Each call is one transaction, and its duration includes the commit.

// Op is the kind of a database call.
type Op int

// The kinds of call, each with the items that it counts.
const (
	Push Op = iota // messages submitted, including retries
	Pop            // messages claimed
	Ack            // cursor updates attempted
	ops
)

// String returns the value of the metric label.
func (o Op) String() string { return [ops]string{"push", "pop", "ack"}[o] }

// Recorder records metrics of database calls. It is safe for concurrent use. Fired does nothing on
// a nil Recorder.
type Recorder struct {
	kinds [ops]*kind

	diskFull   meters.Counter
	diskFullAt atomic.Pointer[time.Time] // of the last push that found the disk full; nil after a success
}

// kind holds the series and statistics of one Op.
type kind struct {
	calls, items meters.Counter
	duration     meters.Histogram[float64]
	millis       *telemetry.Quantiles
	size         recent
}

// NewRecorder creates the instruments of a Recorder.
func NewRecorder(meter metric.Meter) *Recorder {
	calls := meters.NewCounter(meter, "queen.batches_fired", "", "Database calls that push, pop or acknowledge messages, by operation.")
	items := meters.NewCounter(meter, "queen.batch_items_fired", "", "Messages pushed (including retries), messages popped and batches acknowledged by database calls.")
	duration := meters.NewSeconds(meter, "queen.commit.duration", "Duration of push, pop and ack database calls, including the commit.",
		.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10)
	r := &Recorder{
		diskFull: meters.NewCounter(meter, "queen.db_disk_full_errors", "", "Attempts to store messages that failed because the database has no space.").FromZero(),
	}
	for o := range ops {
		op := o.String()
		r.kinds[o] = &kind{calls: calls.With("op", op).FromZero(), items: items.With("op", op).FromZero(), duration: duration.With("op", op), millis: telemetry.NewQuantiles()}
	}
	g := meters.NewGroup(meter)
	size := g.Float("queen.fusion.items_per_batch", "", "Average number of items per database call over the last minutes.")
	millis := g.Float("queen.batch_rtt", "ms", "Median and 99th percentile of the duration of database calls over the last minutes.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		for op := range ops {
			o.Float(size, r.kinds[op].size.mean(time.Now()), "op", op.String())
			r.EachMillis(op, func(quantile string, value float64) { o.Float(millis, value, "op", op.String(), "quantile", quantile) })
		}
	})
	return r
}

// Fired records one call with its number of items and its duration.
func (r *Recorder) Fired(ctx context.Context, op Op, items int, took time.Duration) {
	if r == nil {
		return
	}
	k := r.kinds[op]
	k.calls.Add(ctx, 1)
	k.items.Add(ctx, int64(items))
	k.duration.Record(ctx, took.Seconds())
	k.millis.Observe(float64(took) / float64(time.Millisecond))
	k.size.add(time.Now(), items)
}

// EachMillis calls tell with the median ("0.5") and the 99th percentile ("0.99") of recent call
// durations, in milliseconds.
func (r *Recorder) EachMillis(op Op, tell func(quantile string, value float64)) {
	r.kinds[op].millis.Each(tell)
}

// window is the period of a recent mean. A value stays in the mean for one to two windows.
const window = time.Minute

// recent is a moving average over the current and the previous window.
type recent struct {
	mu            sync.Mutex // protects the fields below
	began         time.Time  // start of the current window
	now, previous sum
}

type sum struct{ count, items int64 }

func (r *recent) add(at time.Time, items int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.turn(at)
	r.now.count++
	r.now.items += int64(items)
}

// mean returns the average, or 0 if both windows are empty.
func (r *recent) mean(at time.Time) float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.turn(at)
	return float64(r.now.items+r.previous.items) / float64(max(r.now.count+r.previous.count, 1))
}

// turn starts a new window if the current one has ended. The caller holds r.mu.
func (r *recent) turn(at time.Time) {
	switch age := at.Sub(r.began); {
	case age >= 2*window:
		r.began, r.now, r.previous = at, sum{}, sum{}
	case age >= window:
		r.began, r.now, r.previous = at, sum{}, r.now
	}
}

// diskFullMemory is how long a push that found the disk full counts, unless a later one succeeds.
const diskFullMemory = 30 * time.Second

// Pushed records the result of a push. It does nothing on a nil Recorder.
func (r *Recorder) Pushed(ctx context.Context, err error) {
	switch {
	case r == nil:
	case err == nil:
		r.diskFullAt.Store(nil)
	case pgdb.DiskFull(err):
		r.diskFullAt.Store(new(time.Now()))
		r.diskFull.Add(ctx, 1)
	}
}

// PushFoundDiskFull reports whether a recent push failed for lack of space, and none has succeeded since.
func (r *Recorder) PushFoundDiskFull() bool {
	at := r.diskFullAt.Load()
	return at != nil && time.Since(*at) < diskFullMemory
}
