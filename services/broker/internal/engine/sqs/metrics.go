package sqs

import (
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
)

// metrics counts messages by what has happened to them.
type metrics struct {
	sent, duplicate, received, deleted, deadLettered, moved *telemetry.Counter
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	messages, err := telemetry.NewCounters(meter, "queen.sqs.messages", "Messages of the SQS API by what happened to them.")
	of := func(event string) *telemetry.Counter { return messages.With(attribute.String("event", event)) }
	return &metrics{
		sent: of("sent"), duplicate: of("duplicate"), received: of("received"), deleted: of("deleted"), deadLettered: of("dead_lettered"), moved: of("moved"),
	}, err
}
