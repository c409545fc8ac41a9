package sqs

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/services/internal/meters"
)

// metrics counts messages by what has happened to them, and the waiting receives.
type metrics struct {
	sent, duplicate, received, deleted, deadLettered, moved *telemetry.Counter
	waiting                                                 metric.Int64UpDownCounter
}

func newMetrics(meter metric.Meter) *metrics {
	messages := meters.NewAtomic(meter, "queen.sqs.messages", "Messages of the SQS API by what happened to them.")
	of := func(event string) *telemetry.Counter { return messages.With("event", event) }
	return &metrics{
		sent: of("sent"), duplicate: of("duplicate"), received: of("received"), deleted: of("deleted"), deadLettered: of("dead_lettered"), moved: of("moved"),
		waiting: meters.NewUpDown(meter, "queen.sqs.waiting", "", "SQS receives that wait at this broker."),
	}
}
