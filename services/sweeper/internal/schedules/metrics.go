package schedules

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/services/internal/meters"
)

type metrics struct {
	fired, keyMissing, badTiming *telemetry.Counter
	lag                          meters.Histogram[float64]
}

func newMetrics(meter metric.Meter) *metrics {
	failed := meters.NewAtomic(meter, "queen.schedules.failed", "Attempts at which a due schedule could not be fired, by reason.")
	return &metrics{
		fired:      meters.NewAtomic(meter, "queen.schedules.fired", "Messages that schedules have staged.").With(),
		keyMissing: failed.With("reason", "key_missing"),
		badTiming:  failed.With("reason", "timing"),
		lag: meters.NewSeconds(meter, "queen.schedules.fire.lag", "Time from the instant of a schedule until its message is staged.",
			.01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300),
	}
}
