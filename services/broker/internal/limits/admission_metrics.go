package limits

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// classKey labels the class of work.
const classKey = attribute.Key("lane")

type admissionMetrics struct {
	rejections metric.Int64Counter
	classes    [classes]metric.MeasurementOption
}

func newAdmissionMetrics(meter metric.Meter, g *Admission) (*admissionMetrics, error) {
	m := &admissionMetrics{}
	for c := range classes {
		m.classes[c] = metric.WithAttributeSet(attribute.NewSet(classKey.String(c.String())))
	}
	var err error
	m.rejections, err = meter.Int64Counter("queen.admission.refused",
		metric.WithDescription("Requests rejected because the queue was full or the wait timed out."))
	if err != nil {
		return nil, err
	}
	return m, m.observe(meter, g)
}

// observe registers the gauges that report the state of the gate.
func (m *admissionMetrics) observe(meter metric.Meter, g *Admission) error {
	var failed error
	gauge := func(name, help string) metric.Float64ObservableGauge {
		made, err := meter.Float64ObservableGauge("queen.admission."+name, metric.WithDescription(help))
		failed = errors.Join(failed, err)
		return made
	}
	budget := gauge("budget", "Slots that may be in use at once.")
	inflight := gauge("inflight", "Slots in use.")
	waiting := gauge("waiting", "Requests waiting for a slot.")
	entered := gauge("entered", "Requests waiting for a shared transaction.")
	if failed != nil {
		return failed
	}
	_, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		g.mu.Lock()
		defer g.mu.Unlock()
		o.ObserveFloat64(budget, float64(g.cfg.Slots))
		for c := range classes {
			o.ObserveFloat64(inflight, float64(g.classes[c].inUse), m.classes[c])
			o.ObserveFloat64(waiting, float64(g.classes[c].waiting.len), m.classes[c])
			o.ObserveFloat64(entered, float64(g.classes[c].entered), m.classes[c])
		}
		return nil
	}, budget, inflight, waiting, entered)
	return err
}

func (m *admissionMetrics) rejected(ctx context.Context, c Class) {
	m.rejections.Add(ctx, 1, m.classes[c])
}
