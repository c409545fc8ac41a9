package deliver

import (
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/services/internal/meters"
)

type fetchMetrics struct{ records, probes *telemetry.Counter }

func newFetchMetrics(meter metric.Meter, waiting *atomic.Int64) *fetchMetrics {
	meters.Gauge(meter, "queen.fetch.waiting", "", "Fetches that wait at this broker.", waiting.Load)
	return &fetchMetrics{
		records: meters.NewAtomic(meter, "queen.fetch.records", "Records that fetches returned.").With(),
		probes:  meters.NewAtomic(meter, "queen.fetch.probes", "Statements that checked the positions of waiting fetches.").With(),
	}
}
