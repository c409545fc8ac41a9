package deliver

import (
	"context"
	"errors"
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
)

type fetchMetrics struct{ records, probes *telemetry.Counter }

func newFetchMetrics(meter metric.Meter, waiting *atomic.Int64) (*fetchMetrics, error) {
	records, errRecords := telemetry.NewCounters(meter, "queen.fetch.records", "Records that fetches returned.")
	probes, errProbes := telemetry.NewCounters(meter, "queen.fetch.probes", "Statements that checked the positions of waiting fetches.")
	_, errWaiting := meter.Int64ObservableGauge("queen.fetch.waiting", metric.WithDescription("Fetches that wait at this broker."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(waiting.Load())
			return nil
		}))
	return &fetchMetrics{records: records.With(), probes: probes.With()}, errors.Join(errRecords, errProbes, errWaiting)
}
