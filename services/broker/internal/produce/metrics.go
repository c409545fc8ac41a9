package produce

import (
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/pkg/wire"
)

// metrics counts items by their status.
type metrics struct {
	queued, duplicate, buffered, failed *telemetry.Counter
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	items, err := telemetry.NewCounters(meter, "queen.push.items", "Pushed items by their status in the response.")
	of := func(status string) *telemetry.Counter { return items.With(attribute.String("status", status)) }
	return &metrics{
		queued: of(wire.StatusQueued), duplicate: of(wire.StatusDuplicate), buffered: of(wire.StatusBuffered), failed: of(wire.StatusFailed),
	}, err
}

func (m *metrics) results(rs []wire.PushResult) {
	var queued, duplicate, buffered, failed int64
	for i := range rs {
		switch rs[i].Status {
		case wire.StatusQueued:
			queued++
		case wire.StatusDuplicate:
			duplicate++
		case wire.StatusBuffered:
			buffered++
		default:
			failed++
		}
	}
	m.queued.Add(queued)
	m.duplicate.Add(duplicate)
	m.buffered.Add(buffered)
	m.failed.Add(failed)
}
