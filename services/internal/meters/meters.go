// Package meters creates each OpenTelemetry instrument in one line. A unit may be empty, and labels
// are pairs of a key and a value.
//
// Creating an instrument fails only if the program gives it an invalid name or buckets. Such an error
// goes to OpenTelemetry's error handler, which the services log, so no constructor has to return it.
package meters

import (
	"context"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/telemetry"
)

func checked[T any](instrument T, err error) T {
	if err != nil {
		otel.Handle(err)
	}
	return instrument
}

// Attributes converts labels.
func Attributes(labels ...string) []attribute.KeyValue {
	attrs := make([]attribute.KeyValue, len(labels)/2)
	for i := range attrs {
		attrs[i] = attribute.String(labels[2*i], labels[2*i+1])
	}
	return attrs
}

// Labels returns the option that selects a series.
func Labels(labels ...string) metric.MeasurementOption {
	return metric.WithAttributeSet(attribute.NewSet(Attributes(labels...)...))
}

// Counter is one series of a counter. It is exported from its first Add.
type Counter struct {
	instrument metric.Int64Counter
	series     []metric.AddOption // built once, so that Add does not allocate
}

// NewCounter creates a counter and returns its series without labels.
func NewCounter(meter metric.Meter, name, unit, help string) Counter {
	return Counter{instrument: checked(meter.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(help)))}
}

// With returns the series with exactly these labels.
func (c Counter) With(labels ...string) Counter {
	return Counter{c.instrument, []metric.AddOption{Labels(labels...)}}
}

// FromZero exports the series at once, because a rate misses the increment with which a series appears.
func (c Counter) FromZero() Counter {
	c.Add(context.Background(), 0)
	return c
}

// Add adds n, which must not be negative.
func (c Counter) Add(ctx context.Context, n int64) { c.instrument.Add(ctx, n, c.series...) }

// Atomic is a counter for the path of each message. Its series are atomic integers; see telemetry.Counters.
type Atomic struct{ counters *telemetry.Counters }

// NewAtomic creates a counter without series.
func NewAtomic(meter metric.Meter, name, help string) Atomic {
	return Atomic{checked(telemetry.NewCounters(meter, name, help))}
}

// With adds a series, whose labels must be unique.
func (a Atomic) With(labels ...string) *telemetry.Counter {
	return a.counters.With(Attributes(labels...)...)
}

// NewUpDown creates a counter that may also fall.
func NewUpDown(meter metric.Meter, name, unit, help string) metric.Int64UpDownCounter {
	return checked(meter.Int64UpDownCounter(name, metric.WithUnit(unit), metric.WithDescription(help)))
}

// Histogram is one series of a histogram.
type Histogram[N Number] struct {
	instrument recorder[N]
	series     []metric.RecordOption
}

// Number is the type of an instrument's values.
type Number interface{ int64 | float64 }

type recorder[N Number] interface {
	Record(ctx context.Context, value N, options ...metric.RecordOption)
}

// NewSeconds creates a histogram of durations and returns its series without labels.
func NewSeconds(meter metric.Meter, name, help string, buckets ...float64) Histogram[float64] {
	return Histogram[float64]{instrument: checked(meter.Float64Histogram(name,
		metric.WithUnit("s"), metric.WithDescription(help), metric.WithExplicitBucketBoundaries(buckets...)))}
}

// NewHistogram is like NewSeconds for whole numbers.
func NewHistogram(meter metric.Meter, name, unit, help string, buckets ...float64) Histogram[int64] {
	return Histogram[int64]{instrument: checked(meter.Int64Histogram(name,
		metric.WithUnit(unit), metric.WithDescription(help), metric.WithExplicitBucketBoundaries(buckets...)))}
}

// With returns the series with exactly these labels.
func (h Histogram[N]) With(labels ...string) Histogram[N] {
	return Histogram[N]{h.instrument, []metric.RecordOption{Labels(labels...)}}
}

// Record adds an observation.
func (h Histogram[N]) Record(ctx context.Context, value N) {
	h.instrument.Record(ctx, value, h.series...)
}
