package sqs

import (
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
)

// metrics counts messages by what has happened to them, and the waiting receives.
type metrics struct {
	sent, duplicate, received, deleted, deadLettered, moved *telemetry.Counter
	waiting                                                 metric.Int64UpDownCounter
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	messages, err := telemetry.NewCounters(meter, "queen.sqs.messages", "Messages of the SQS API by what happened to them.")
	waiting, errWaiting := meter.Int64UpDownCounter("queen.sqs.waiting", metric.WithDescription("SQS receives that wait at this broker."))
	of := func(event string) *telemetry.Counter { return messages.With(attribute.String("event", event)) }
	return &metrics{
		sent: of("sent"), duplicate: of("duplicate"), received: of("received"), deleted: of("deleted"), deadLettered: of("dead_lettered"), moved: of("moved"),
		waiting: waiting,
	}, errors.Join(err, errWaiting)
}
