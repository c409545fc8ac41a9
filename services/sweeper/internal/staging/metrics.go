package staging

import (
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
)

type metrics struct {
	moved, duplicates, deadLettered meters.Counter // the ways in which a row leaves the staging table
	probes, failures                meters.Counter
	lateness                        meters.Histogram[float64]
	held                            atomic.Int64
}

func newMetrics(meter metric.Meter) *metrics {
	messages := meters.NewCounter(meter, "queen.staging.messages", "", "Messages that left the staging table, by result: moved, duplicate, dead_lettered.")
	m := &metrics{
		moved:        messages.With("result", "moved").FromZero(),
		duplicates:   messages.With("result", "duplicate").FromZero(),
		deadLettered: messages.With("result", "dead_lettered").FromZero(),
		probes:       meters.NewCounter(meter, "queen.staging.probes", "", "Probes for staged messages and due schedules.").FromZero(),
		failures:     meters.NewCounter(meter, "queen.staging.failures", "", "Failures of the staging loop after which the work is tried again.").FromZero(),
		lateness: meters.NewSeconds(meter, "queen.staging.lateness", "Time from the call of queen.send, or from a due time, until the message was in the log.",
			0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 1.5, 2.5, 5, 10, 30, 60, 300, 900, 3600),
	}
	meters.Gauge(meter, "queen.staging.held_partitions", "",
		"Partitions whose staged messages this sweeper has put off: locked, failing, without a key, or moved by another sweeper.", m.held.Load)
	return m
}
