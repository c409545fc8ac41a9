package dbcall

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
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
	fired, items metric.Int64Counter
	duration     metric.Float64Histogram
	kinds        [ops]*kind

	diskFull   metric.Int64Counter
	diskFullAt atomic.Pointer[time.Time] // of the last push that found the disk full; nil after a success
}

// kind holds the labels and statistics of one Op.
type kind struct {
	add    []metric.AddOption
	record []metric.RecordOption
	label  metric.MeasurementOption
	millis *telemetry.Quantiles
	size   recent
}

// NewRecorder creates the instruments of a Recorder.
func NewRecorder(meter metric.Meter) (*Recorder, error) {
	r := &Recorder{}
	var errs [5]error
	r.fired, errs[0] = meter.Int64Counter("queen.batches_fired", metric.WithDescription("Database calls that push, pop or acknowledge messages, by operation."))
	r.items, errs[1] = meter.Int64Counter("queen.batch_items_fired",
		metric.WithDescription("Messages pushed (including retries), messages popped and batches acknowledged by database calls."))
	r.duration, errs[2] = meter.Float64Histogram("queen.commit.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of push, pop and ack database calls, including the commit."),
		metric.WithExplicitBucketBoundaries(.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10))
	for o := range ops {
		label := metric.WithAttributeSet(attribute.NewSet(attribute.String("op", o.String())))
		r.kinds[o] = &kind{
			add: []metric.AddOption{label}, record: []metric.RecordOption{label}, label: label, millis: telemetry.NewQuantiles(),
		}
	}
	errs[3] = r.observe(meter)
	r.diskFull, errs[4] = meter.Int64Counter("queen.db_disk_full_errors", metric.WithDescription("Attempts to store messages that failed because the database has no space."))
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("create database call metrics: %w", err)
	}
	for _, k := range r.kinds { // export zeros, because rate() misses the first increment of a new series
		r.fired.Add(context.Background(), 0, k.add...)
		r.items.Add(context.Background(), 0, k.add...)
	}
	r.diskFull.Add(context.Background(), 0)
	return r, nil
}

// observe registers the gauges for the recent sizes and durations of calls.
func (r *Recorder) observe(meter metric.Meter) error {
	_, err1 := meter.Float64ObservableGauge("queen.fusion.items_per_batch",
		metric.WithDescription("Average number of items per database call over the last minutes."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			for _, k := range r.kinds {
				o.Observe(k.size.mean(time.Now()), k.label)
			}
			return nil
		}))
	_, err2 := meter.Float64ObservableGauge("queen.batch_rtt", metric.WithUnit("ms"),
		metric.WithDescription("Median and 99th percentile of the duration of database calls over the last minutes."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			for op, k := range r.kinds {
				name := attribute.String("op", Op(op).String())
				k.millis.Each(func(quantile string, value float64) {
					o.Observe(value, metric.WithAttributes(name, attribute.String("quantile", quantile)))
				})
			}
			return nil
		}))
	return errors.Join(err1, err2)
}

// Fired records one call with its number of items and its duration.
func (r *Recorder) Fired(ctx context.Context, op Op, items int, took time.Duration) {
	if r == nil {
		return
	}
	k := r.kinds[op]
	r.fired.Add(ctx, 1, k.add...)
	r.items.Add(ctx, int64(items), k.add...)
	r.duration.Record(ctx, took.Seconds(), k.record...)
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
