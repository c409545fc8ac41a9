package deliver

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// outcome is how a request, or one claim of it, ended.
type outcome int

const (
	delivered outcome = iota
	empty
	rejected // overloaded, or not allowed for its group
	failed
	gone // the client left
	outcomes
)

func (o outcome) String() string {
	return [outcomes]string{"delivered", "empty", "refused", "failed", "gone"}[o]
}

// metrics counts pop requests and the database work for them.
type metrics struct {
	requests, claims   [routes][outcomes]*telemetry.Counter
	messages           [routes]*telemetry.Counter
	checked, unchecked *telemetry.Counter // shared re-checks that succeeded, and that failed
	fills, fillMicros  *telemetry.Counter // waits for batches to fill
	targeted, wildcard *telemetry.Counter
	conflicts          *telemetry.Counter
}

func newMetrics(meter metric.Meter, parked *atomic.Int64) (*metrics, error) {
	_, err := meter.Int64ObservableGauge("queen.pop.parked",
		metric.WithDescription("Pops waiting for messages."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(parked.Load())
			return nil
		}))
	counters := func(name, help string) *telemetry.Counters {
		c, problem := telemetry.NewCounters(meter, name, help)
		err = errors.Join(err, problem)
		return c
	}
	requests := counters("queen.pop.requests", "Pop requests by how they ended.")
	claims := counters("queen.pop.claims", "Claims made in the database by how they ended.")
	messages := counters("queen.pop.messages", "Messages delivered.")
	rechecks := counters("queen.pop.rechecks", "Statements on behalf of all parked pops, by whether they failed.")
	const ended = attribute.Key("outcome")
	m := &metrics{
		checked: rechecks.With(ended.String("answered")), unchecked: rechecks.With(ended.String(failed.String())),
		fills:      counters("queen.pop.fill_wait", "Pops held back for their batch to fill (minPopWaitTime).").With(),
		fillMicros: counters("queen.pop.fill_wait_microseconds", "Microseconds that they were held back.").With(),
		targeted:   counters("queen.pop.targeted", "Pops of one partition, named by the client.").With(),
		wildcard:   counters("queen.pop.wildcard", "Pops of a queue, a namespace or a task.").With(),
		conflicts:  counters("queen.pop.conflation_conflicts", "Pops whose conflation parameter contradicted the stored policy of their group.").With(),
	}
	for r := range routes {
		route := attribute.String("route", r.String())
		m.messages[r] = messages.With(route)
		for o := range outcomes {
			m.requests[r][o], m.claims[r][o] = requests.With(route, ended.String(o.String())), claims.With(route, ended.String(o.String()))
		}
	}
	// No pop is counted here. The series stay so that existing queries keep working.
	retired := counters("queen.pop.rides", "Always 0: pops do not claim in the transaction of an ack.")
	for _, o := range []string{"handed_over", "claimed", "in_vain"} {
		retired.With(ended.String(o))
	}
	return m, err
}

// observeMemory exports the two memory budgets of pops.
func observeMemory(meter metric.Meter, responses, segments *limits.Budget) error {
	gauge := func(name, unit, help string, value func(*limits.Budget) int64) error {
		_, err := meter.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(help),
			metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
				o.Observe(value(responses), metric.WithAttributes(attribute.String("budget", "responses")))
				o.Observe(value(segments), metric.WithAttributes(attribute.String("budget", "segments")))
				return nil
			}))
		return err
	}
	return errors.Join(
		gauge("queen.pop.memory", "By", "Bytes set aside for the responses of all routes, and for large segments that are being read.", (*limits.Budget).Used),
		gauge("queen.pop.memory_limit", "By", "Size of those budgets.", (*limits.Budget).Size),
		gauge("queen.pop.waiting_memory", "", "Requests waiting for room in them.", func(b *limits.Budget) int64 { return int64(b.Waiting()) }),
	)
}

// held counts a pop that lingered for minPopWaitTime.
func (m *metrics) held(took time.Duration) {
	m.fills.Add(1)
	m.fillMicros.Add(took.Microseconds())
}

func (m *metrics) countResult(ctx context.Context, r Route, messages int, err error) outcome {
	o := empty
	switch {
	case err == nil && messages > 0:
		o = delivered
		m.messages[r].Add(int64(messages))
	case errors.Is(err, ErrOverloaded), errors.Is(err, wire.ErrConflationAutoAck), store.Suspended(err):
		o = rejected
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil:
		o = gone
	case err != nil:
		o = failed
	}
	m.requests[r][o].Add(1)
	if r == Specific {
		m.targeted.Add(1)
	} else {
		m.wildcard.Add(1)
	}
	return o
}

func (m *metrics) claimed(r Route, partitions int, err error) {
	o := empty
	switch _, oversize := store.OversizeClaim(err); {
	case oversize, store.AutoAckConflates(err):
		o = rejected
	case err != nil:
		o = failed
	case partitions > 0:
		o = delivered
	}
	m.claims[r][o].Add(1)
}

func (m *metrics) rechecked(err error) {
	if err != nil {
		m.unchecked.Add(1)
		return
	}
	m.checked.Add(1)
}
