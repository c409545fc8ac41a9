package meters

import (
	"context"

	"go.opentelemetry.io/otel/metric"
)

// Gauge creates a gauge with one series, whose value is read at each collection.
func Gauge[N Number](meter metric.Meter, name, unit, help string, value func() N) {
	Gauges(meter, name, unit, help, func(observe func(N, ...string)) { observe(value()) })
}

// Gauges is like Gauge for any number of series. read calls observe with the value and the labels of each.
func Gauges[N Number](meter metric.Meter, name, unit, help string, read func(observe func(N, ...string))) {
	g := NewGroup(meter)
	var observe func(o Observer)
	switch read := any(read).(type) {
	case func(func(int64, ...string)):
		gauge := g.Int(name, unit, help)
		observe = func(o Observer) { read(func(n int64, labels ...string) { o.Int(gauge, n, labels...) }) }
	case func(func(float64, ...string)):
		gauge := g.Float(name, unit, help)
		observe = func(o Observer) { read(func(n float64, labels ...string) { o.Float(gauge, n, labels...) }) }
	}
	g.Observe(func(_ context.Context, o Observer) { observe(o) })
}

// Flag is like Gauge for a condition, which it exports as 1 or 0.
func Flag(meter metric.Meter, name, help string, on func() bool) {
	Gauge(meter, name, "", help, func() int64 { return Bit(on()) })
}

// Bit returns 1 for true and 0 for false.
func Bit(on bool) int64 {
	if on {
		return 1
	}
	return 0
}

// Total is like Gauge for a counter whose sum is kept elsewhere.
func Total(meter metric.Meter, name, unit, help string, value func() int64) {
	g := NewGroup(meter)
	total := g.Total(name, unit, help)
	g.Observe(func(_ context.Context, o Observer) { o.Int(total, value()) })
}

// Group is a set of instruments whose values come from one read.
type Group struct {
	meter       metric.Meter
	instruments []metric.Observable
}

// NewGroup returns an empty Group.
func NewGroup(meter metric.Meter) *Group { return &Group{meter: meter} }

func add[T metric.Observable](g *Group, instrument T) T {
	g.instruments = append(g.instruments, instrument)
	return instrument
}

// Int adds a gauge of whole numbers.
func (g *Group) Int(name, unit, help string) metric.Int64Observable {
	return add(g, checked(g.meter.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(help))))
}

// Float adds a gauge of fractions.
func (g *Group) Float(name, unit, help string) metric.Float64Observable {
	return add(g, checked(g.meter.Float64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(help))))
}

// Total adds a counter.
func (g *Group) Total(name, unit, help string) metric.Int64Observable {
	return add(g, checked(g.meter.Int64ObservableCounter(name, metric.WithUnit(unit), metric.WithDescription(help))))
}

// Observe has read called at each collection, for the instruments that were added so far.
func (g *Group) Observe(read func(ctx context.Context, o Observer)) {
	checked(g.meter.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		read(ctx, Observer{o})
		return nil
	}, g.instruments...))
}

// Observer receives the values of a Group during one collection.
type Observer struct{ metric.Observer }

// Int reports one series.
func (o Observer) Int(instrument metric.Int64Observable, value int64, labels ...string) {
	o.ObserveInt64(instrument, value, Labels(labels...))
}

// Float reports one series.
func (o Observer) Float(instrument metric.Float64Observable, value float64, labels ...string) {
	o.ObserveFloat64(instrument, value, Labels(labels...))
}
