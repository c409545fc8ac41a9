package produce

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/internal/meters"
)

// metrics counts items by their status.
type metrics struct {
	queued, duplicate, buffered, failed *telemetry.Counter
}

func newMetrics(meter metric.Meter) *metrics {
	items := meters.NewAtomic(meter, "queen.push.items", "Pushed items by their status in the response.")
	return &metrics{
		queued: items.With("status", wire.StatusQueued), duplicate: items.With("status", wire.StatusDuplicate),
		buffered: items.With("status", wire.StatusBuffered), failed: items.With("status", wire.StatusFailed),
	}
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
