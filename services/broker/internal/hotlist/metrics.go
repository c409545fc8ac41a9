package hotlist

import (
	"context"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
)

type metrics struct{ rescanned, rescanFailed, emptyClaims meters.Counter }

func newMetrics(meter metric.Meter, l *List) *metrics {
	g := meters.NewGroup(meter)
	rings := g.Int("queen.hotlist.rings", "", "Rings in the hot list, one per queue and consumer group.")
	partitions := g.Int("queen.hotlist.lanes", "", "Partitions tracked by the hot list.")
	readySlots := g.Int("queen.hotlist.ready", "", "Partitions that are ready to be claimed, counted per group.")
	parked := g.Int("queen.hotlist.wheel", "", "Partitions that are parked until a later time, counted per group.")
	checkedOut := g.Int("queen.hotlist.inflight", "", "Partitions that are checked out by a pop, counted per group.")
	oldest := g.Float("queen.hotlist.oldest_ready", "s", "Waiting time of the oldest ready partition of any active group.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		c := l.snapshot()
		o.Int(rings, int64(c.rings))
		o.Int(partitions, int64(c.partitions))
		o.Int(readySlots, int64(c.slots[ready]))
		o.Int(parked, int64(c.slots[wheel]))
		o.Int(checkedOut, int64(c.slots[inflight]))
		age, _ := l.Oldest()
		o.Float(oldest, age.Seconds())
	})
	rescans := meters.NewCounter(meter, "queen.hotlist.reseeds", "", "Rescans of a ring from the database, by outcome.")
	return &metrics{
		rescanned: rescans.With("outcome", "ok"), rescanFailed: rescans.With("outcome", "failed"),
		emptyClaims: meters.NewCounter(meter, "queen.hotlist.empty_claims", "", "Claims of hot list candidates that returned no messages."),
	}
}

func (m *metrics) reseeded(err error) {
	if err != nil {
		m.rescanFailed.Add(context.Background(), 1)
		return
	}
	m.rescanned.Add(context.Background(), 1)
}
