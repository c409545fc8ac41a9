package hotlist

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

type metrics struct {
	reseeds, empties metric.Int64Counter
	ok, failed       []metric.AddOption
}

func newMetrics(meter metric.Meter, l *List) (*metrics, error) {
	outcome := func(value string) []metric.AddOption {
		return []metric.AddOption{metric.WithAttributeSet(attribute.NewSet(attribute.String("outcome", value)))}
	}
	m := &metrics{ok: outcome("ok"), failed: outcome("failed")}
	var errs [9]error
	m.reseeds, errs[0] = meter.Int64Counter("queen.hotlist.reseeds",
		metric.WithDescription("Rescans of a ring from the database, by outcome."))
	m.empties, errs[1] = meter.Int64Counter("queen.hotlist.empty_claims",
		metric.WithDescription("Claims of hot list candidates that returned no messages."))
	var sizes [5]metric.Int64ObservableGauge
	for i, g := range [...]struct{ name, help string }{
		{"queen.hotlist.rings", "Rings in the hot list, one per queue and consumer group."},
		{"queen.hotlist.lanes", "Partitions tracked by the hot list."},
		{"queen.hotlist.ready", "Partitions that are ready to be claimed, counted per group."},
		{"queen.hotlist.wheel", "Partitions that are parked until a later time, counted per group."},
		{"queen.hotlist.inflight", "Partitions that are checked out by a pop, counted per group."},
	} {
		sizes[i], errs[2+i] = meter.Int64ObservableGauge(g.name, metric.WithDescription(g.help))
	}
	oldest, err := meter.Float64ObservableGauge("queen.hotlist.oldest_ready", metric.WithUnit("s"),
		metric.WithDescription("Waiting time of the oldest ready partition of any active group."))
	errs[7] = err
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	_, errs[8] = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		c := l.snapshot()
		for i, n := range [...]int{c.rings, c.partitions, c.slots[ready], c.slots[wheel], c.slots[inflight]} {
			o.ObserveInt64(sizes[i], int64(n))
		}
		age, _ := l.Oldest()
		o.ObserveFloat64(oldest, age.Seconds())
		return nil
	}, sizes[0], sizes[1], sizes[2], sizes[3], sizes[4], oldest)
	return m, errors.Join(errs[:]...)
}

func (m *metrics) emptyClaim() { m.empties.Add(context.Background(), 1) }

func (m *metrics) reseeded(err error) {
	if err != nil {
		m.reseeds.Add(context.Background(), 1, m.failed...)
		return
	}
	m.reseeds.Add(context.Background(), 1, m.ok...)
}
