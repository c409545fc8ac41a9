package deliver

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wire"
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

func newMetrics(meter metric.Meter, s *Service) *metrics {
	meters.Gauge(meter, "queen.pop.parked", "", "Pops waiting for messages.", s.parked.Load)
	observeMemory(meter, s.Replies.Budget(), s.Decoding)
	requests := meters.NewAtomic(meter, "queen.pop.requests", "Pop requests by how they ended.")
	claims := meters.NewAtomic(meter, "queen.pop.claims", "Claims made in the database by how they ended.")
	messages := meters.NewAtomic(meter, "queen.pop.messages", "Messages delivered.")
	rechecks := meters.NewAtomic(meter, "queen.pop.rechecks", "Statements on behalf of all parked pops, by whether they failed.")
	m := &metrics{
		checked: rechecks.With("outcome", "answered"), unchecked: rechecks.With("outcome", "failed"),
		fills:      meters.NewAtomic(meter, "queen.pop.fill_wait", "Pops held back for their batch to fill (minPopWaitTime).").With(),
		fillMicros: meters.NewAtomic(meter, "queen.pop.fill_wait_microseconds", "Microseconds for which pops were held back for their batch to fill.").With(),
		targeted:   meters.NewAtomic(meter, "queen.pop.targeted", "Pops of one partition, named by the client.").With(),
		wildcard:   meters.NewAtomic(meter, "queen.pop.wildcard", "Pops of a queue, a namespace or a task.").With(),
		conflicts:  meters.NewAtomic(meter, "queen.pop.conflation_conflicts", "Pops whose conflation parameter contradicted the stored policy of their group.").With(),
	}
	for r := range routes {
		m.messages[r] = messages.With("route", r.String())
		for o := range outcomes {
			m.requests[r][o] = requests.With("route", r.String(), "outcome", o.String())
			m.claims[r][o] = claims.With("route", r.String(), "outcome", o.String())
		}
	}
	// No pop is counted here. The counter stays declared because it was released.
	return m
}

// observeMemory exports the two memory budgets of pops.
func observeMemory(meter metric.Meter, responses, segments *limits.Budget) {
	g := meters.NewGroup(meter)
	used := g.Int("queen.pop.memory", "By", "Bytes set aside for the responses of all routes, and for large segments that are being read.")
	size := g.Int("queen.pop.memory_limit", "By", "Size of the budgets for responses and for large segments.")
	waiting := g.Int("queen.pop.waiting_memory", "", "Requests waiting for room in the budget for responses or for large segments.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		for name, b := range map[string]*limits.Budget{"responses": responses, "segments": segments} {
			o.Int(used, b.Used(), "budget", name)
			o.Int(size, b.Size(), "budget", name)
			o.Int(waiting, int64(b.Waiting()), "budget", name)
		}
	})
}

// lingered counts a pop that lingered for minPopWaitTime.
func (m *metrics) lingered(took time.Duration) {
	m.fills.Add(1)
	m.fillMicros.Add(took.Microseconds())
}

func (m *metrics) countResult(ctx context.Context, r Route, messages int, err error) outcome {
	o := empty
	switch {
	case err == nil && messages > 0:
		o = delivered
		m.messages[r].Add(int64(messages))
	case errors.Is(err, ErrOverloaded), errors.Is(err, wire.ErrConflationAutoAck), sqlcall.Suspended(err):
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

// queue returns the key under which the request is counted. A discovery pop names no queue.
func (p *popState) queue() collector.Key {
	if p.req.Route == Discover {
		return collector.Key{}
	}
	return collector.Queue(p.req.Tenant, p.req.Queue)
}

// pollTarget returns the key under which the request shows that its group is polling.
func (r *Request) pollTarget() store.PollTarget {
	if r.Route == Discover {
		return store.PollTarget{Tenant: r.Tenant, Group: r.Query.Group, Namespace: r.Query.Namespace, Task: r.Query.Task, Worker: r.Query.WorkerName}
	}
	return store.PollTarget{Tenant: r.Tenant, Group: r.Query.Group, Queue: r.Queue, Worker: r.Query.WorkerName}
}

// tally counts the claimed messages. Those of a discovery pop are counted under the queue of their
// partition.
func (p *popState) tally(claimed []store.Popped) {
	now := time.Now()
	for i := range claimed {
		n := deliveryOf(&claimed[i], now)
		if p.req.Query.AutoAck {
			n.AckSuccess = n.PopMessages
		}
		if p.req.Route == Discover {
			p.Counters.Add(collector.Lane(claimed[i].Log()), &n)
			continue
		}
		p.delivered.Add(&n)
	}
}

// deliveryOf counts the messages of a partition and their age. If this machine's clock is behind
// the database's, the age is 0 and not negative.
func deliveryOf(c *store.Popped, now time.Time) (n collector.Counts) {
	for i := range c.Segments {
		s := &c.Segments[i]
		n.PopMessages += int64(s.Take)
		created, err := time.Parse(time.RFC3339Nano, s.CreatedAt)
		if err != nil {
			continue // the database never writes such a time
		}
		age := max(now.Sub(created).Microseconds(), 0)
		n.LagMicros += age * int64(s.Take)
		n.MaxLagMicros = max(n.MaxLagMicros, age)
	}
	return n
}

// countResult counts a finished request. The queue's counters skip requests that were rejected or
// whose client disconnected.
func (p *Parked) countResult(ctx context.Context, err error) {
	p.Consumers.End(p.activity)
	if p.span.IsRecording() {
		p.span.SetAttributes(semconv.MessagingBatchMessageCount(p.count))
	}
	switch p.metrics.countResult(ctx, p.req.Route, p.count, err) {
	case delivered:
		p.delivered.PopRequests = 1
		p.Counters.Add(p.queue(), &p.delivered)
	case empty:
		p.Counters.Add(p.queue(), &collector.Counts{PopRequests: 1, PopEmpty: 1})
	case failed:
		p.Counters.DatabaseFailed()
	}
}
