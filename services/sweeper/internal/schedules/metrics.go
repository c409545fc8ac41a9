package schedules

import (
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
)

type metrics struct {
	fired, keyMissing, badTiming *telemetry.Counter
	lag                          metric.Float64Histogram
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	fired, firedErr := telemetry.NewCounters(meter, "queen.schedules.fired", "Messages that schedules have staged.")
	failed, failedErr := telemetry.NewCounters(meter, "queen.schedules.failed", "Attempts at which a due schedule could not be fired, by reason.")
	lag, lagErr := meter.Float64Histogram("queen.schedules.fire.lag", metric.WithUnit("s"),
		metric.WithDescription("Time from the instant of a schedule until its message is staged."),
		metric.WithExplicitBucketBoundaries(.01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300))
	if err := errors.Join(firedErr, failedErr, lagErr); err != nil {
		return nil, err
	}
	const reason = attribute.Key("reason")
	return &metrics{
		fired: fired.With(), keyMissing: failed.With(reason.String("key_missing")), badTiming: failed.With(reason.String("timing")), lag: lag,
	}, nil
}
