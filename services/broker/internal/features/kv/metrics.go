package kv

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/pkg/wire"
)

// The kinds of operations.
const (
	get = iota
	getMany
	getPrefix
	put
	putIfAbsent
	remove
	incr
	unknown
	operations
)

func operationNames() [operations]string {
	return [operations]string{"get", "getMany", "getPrefix", "put", "putIfAbsent", "delete", "incr", "unknown"}
}

// kinds counts the operations of a call by kind.
type kinds [operations]int

// The outcomes of a call, which apply to each of its operations.
const (
	applied  = iota // committed, even if a conditional write had no effect
	lost            // a required write was not applied
	rejected        // the request was invalid
	broken          // the database failed
	outcomes
)

func outcomeNames() [outcomes]string {
	return [outcomes]string{"ok", "precondition", "refused", "failed"}
}

func outcomeOf(a Outcome, err error) int {
	var r *wire.Refusal
	switch {
	case a.Lost != nil:
		return lost
	case err == nil:
		return applied
	case errors.As(err, &r) && !failed(r):
		return rejected
	}
	return broken
}

// metrics holds prebuilt attribute sets, so that counting does not allocate.
type metrics struct {
	operations, bytes metric.Int64Counter
	duration          metric.Float64Histogram
	millis            *telemetry.Quantiles
	labels            [operations][outcomes][]metric.AddOption
	inTransaction     []metric.AddOption
	read, written     []metric.AddOption
	outcomes          [outcomes][]metric.RecordOption
}

func newMetrics(meter metric.Meter, s *shed, coalesced func() int64) (*metrics, error) {
	m := &metrics{millis: telemetry.NewQuantiles()}
	var errs [3]error
	m.operations, errs[0] = meter.Int64Counter("queen.kv.ops", metric.WithDescription(
		"Key operations that reached the database, by path (standalone or transaction), kind and outcome of their call."))
	m.duration, errs[1] = meter.Float64Histogram("queen.kv.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of database calls for keys, including the wait for a connection."),
		metric.WithExplicitBucketBoundaries(.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10))
	_, errs[2] = meter.Int64ObservableGauge("queen.kv.writes_paused",
		metric.WithDescription("1 while writes are rejected because the connection pool is exhausted."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			paused := int64(0)
			if s.on() {
				paused = 1
			}
			o.Observe(paused)
			return nil
		}))
	if err := errors.Join(append(errs[:], m.registerDashboardMetrics(meter, coalesced))...); err != nil {
		return nil, err
	}
	m.inTransaction = add(m.operations, attribute.String("path", "transaction"), attribute.String("op", "any"), attribute.String("outcome", "ok"))
	m.read, m.written = add(m.bytes, attribute.String("direction", "out")), add(m.bytes, attribute.String("direction", "in"))
	for o, outcome := range outcomeNames() {
		m.outcomes[o] = []metric.RecordOption{metric.WithAttributeSet(attribute.NewSet(attribute.String("outcome", outcome)))}
		for k, kind := range operationNames() {
			m.labels[k][o] = add(m.operations, attribute.String("path", "standalone"), attribute.String("op", kind), attribute.String("outcome", outcome))
		}
	}
	return m, nil
}

// add returns the options for one series, and exports that series as zero from the start.
func add(c metric.Int64Counter, attrs ...attribute.KeyValue) []metric.AddOption {
	label := []metric.AddOption{metric.WithAttributeSet(attribute.NewSet(attrs...))}
	c.Add(context.Background(), 0, label...)
	return label
}

// registerDashboardMetrics creates the remaining metric families, which existing dashboards use.
func (m *metrics) registerDashboardMetrics(meter metric.Meter, coalesced func() int64) error {
	var errs [3]error
	m.bytes, errs[0] = meter.Int64Counter("queen.kv.bytes",
		metric.WithDescription("Bytes of standalone key operations (in) and of their results (out)."))
	_, errs[1] = meter.Float64ObservableGauge("queen.kv.op_duration", metric.WithUnit("ms"),
		metric.WithDescription("Median and 99th percentile of the duration of database calls for keys over the last minutes."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			m.millis.Each(func(quantile string, value float64) {
				o.Observe(value, metric.WithAttributes(attribute.String("quantile", quantile)))
			})
			return nil
		}))
	_, errs[2] = meter.Int64ObservableCounter("queen.kv.singleflight_coalesced",
		metric.WithDescription("Single-key operations that shared a database call with an earlier one."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(coalesced())
			return nil
		}))
	return errors.Join(errs[:]...)
}

// moved counts the bytes of a request's operations and of its results.
func (m *metrics) moved(in, out int) {
	m.bytes.Add(context.Background(), int64(in), m.written...)
	m.bytes.Add(context.Background(), int64(out), m.read...)
}

func (m *metrics) done(ks kinds, outcome int, took time.Duration) {
	ctx := context.Background()
	for k, n := range ks {
		if n > 0 {
			m.operations.Add(ctx, int64(n), m.labels[k][outcome]...)
		}
	}
	m.duration.Record(ctx, took.Seconds(), m.outcomes[outcome]...)
	m.millis.Observe(float64(took) / float64(time.Millisecond))
}
