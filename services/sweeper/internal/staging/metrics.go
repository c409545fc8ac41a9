package staging

import (
	"context"
	"errors"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// These are the ways in which a row leaves the staging table.
const (
	resultMoved        = "moved"
	resultDuplicate    = "duplicate"
	resultDeadLettered = "dead_lettered"
)

type metrics struct {
	messages, probes, failures metric.Int64Counter
	lateness                   metric.Float64Histogram
	held                       atomic.Int64
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	m := &metrics{}
	var errs [5]error
	m.messages, errs[0] = meter.Int64Counter("queen.staging.messages",
		metric.WithDescription("Messages that left the staging table, by result: moved, duplicate, dead_lettered."))
	m.probes, errs[1] = meter.Int64Counter("queen.staging.probes", metric.WithDescription("Probes for staged messages and due schedules."))
	m.failures, errs[2] = meter.Int64Counter("queen.staging.failures",
		metric.WithDescription("Failures of the staging loop after which the work is tried again."))
	m.lateness, errs[3] = meter.Float64Histogram("queen.staging.lateness", metric.WithUnit("s"),
		metric.WithDescription("Time from the call of queen.send, or from a due time, until the message was in the log."),
		metric.WithExplicitBucketBoundaries(0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 1.5, 2.5, 5, 10, 30, 60, 300, 900, 3600))
	_, errs[4] = meter.Int64ObservableGauge("queen.staging.held_partitions",
		metric.WithDescription("Partitions whose staged messages this sweeper has put off: locked, failing, without a key, or moved by another sweeper."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(m.held.Load())
			return nil
		}))
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	// rate() misses the first increment of a series that did not exist before.
	ctx := context.Background()
	m.probes.Add(ctx, 0)
	m.failures.Add(ctx, 0)
	for _, result := range []string{resultMoved, resultDuplicate, resultDeadLettered} {
		m.count(ctx, result, 0)
	}
	return m, nil
}

func (m *metrics) count(ctx context.Context, result string, n int) {
	m.messages.Add(ctx, int64(n), metric.WithAttributes(attribute.String("result", result)))
}
