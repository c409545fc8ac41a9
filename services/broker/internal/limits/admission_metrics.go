package limits

import (
	"context"
	"log/slog"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/rates"
)

// classLabel is the label of the admission class. Dashboards and alerts use this released name.
const classLabel = "lane"

func (g *Admission) createMetrics(meter metric.Meter) {
	rejected := meters.NewCounter(meter, "queen.admission.refused", "", "Requests rejected because the queue was full or the wait timed out.")
	for c := range classes {
		g.rejections[c] = rejected.With(classLabel, c.String())
	}
	state := meters.NewGroup(meter)
	budget := state.Float("queen.admission.budget", "", "Slots that may be in use at once.")
	inflight := state.Float("queen.admission.inflight", "", "Slots in use.")
	waiting := state.Float("queen.admission.waiting", "", "Requests waiting for a slot. The label lane is the class of work.")
	entered := state.Float("queen.admission.entered", "", "Requests waiting for a shared transaction.")
	state.Observe(func(_ context.Context, o meters.Observer) {
		g.mu.Lock()
		defer g.mu.Unlock()
		o.Float(budget, float64(g.cfg.Slots))
		for c := range classes {
			o.Float(inflight, float64(g.classes[c].inUse), classLabel, c.String())
			o.Float(waiting, float64(g.classes[c].waiting.len), classLabel, c.String())
			o.Float(entered, float64(g.classes[c].entered), classLabel, c.String())
		}
	})
}

// Rates adds the slots and the queue lengths to the periodic statistics log line.
func (g *Admission) Rates(s *rates.Sample) {
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	var oldest time.Duration
	perClass := make([]any, 0, classes)
	for c := range classes {
		l := &g.classes[c]
		// The format is "in use/limit +waiting". waiting includes the requests that wait for a
		// shared transaction.
		text := strconv.Itoa(l.inUse) + "/" + strconv.Itoa(min(g.cfg.perClass(), g.cfg.Slots)) + " +" + strconv.Itoa(l.waiting.len+l.entered)
		perClass = append(perClass, slog.String(c.String(), text)) //nolint:sloglint // the classes are named once
		if l.waiting.head != nil {
			oldest = max(oldest, now.Sub(l.waiting.head.since))
		}
	}
	s.State(slog.Int(logging.KeyAdmissionBudget, g.cfg.Slots), slog.Group(logging.KeyAdmissionLanes, perClass...), slog.Int64(logging.KeyOldestWaitMs, oldest.Milliseconds()))
}
