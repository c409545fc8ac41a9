package webhooks

import (
	"cmp"
	"context"
	"slices"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/telemetry"
)

type metrics struct {
	attempts map[outcome]*telemetry.Counter
	filtered *telemetry.Counter
	duration meters.Histogram[float64]
}

func newMetrics(meter metric.Meter, s *Service) *metrics {
	attempts := meters.NewAtomic(meter, "queen.webhook.attempts", "Requests of webhooks by outcome: success, gone (410), retry_after, status, timeout, connection, blocked or cancelled.")
	m := &metrics{
		attempts: map[outcome]*telemetry.Counter{},
		filtered: meters.NewAtomic(meter, "queen.webhook.filtered", "Messages that a filter completed without a request.").With(),
		duration: meters.NewSeconds(meter, "queen.webhook.attempt.duration", "Duration of the requests of webhooks.",
			0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900),
	}
	for _, o := range []outcome{
		outcomeSuccess, outcomeGone, outcomeRetryAfter, outcomeStatus, outcomeTimeout, outcomeConnection, outcomeBlocked, outcomeCancelled,
	} {
		m.attempts[o] = attempts.With("outcome", string(o))
	}
	g := meters.NewGroup(meter)
	running := g.Int("queen.webhooks.running", "", "Webhooks that this broker runs.")
	unassigned := g.Int("queen.webhooks.unassigned", "", "Webhooks of active tenants that no broker runs.")
	inFlight := g.Int("queen.webhook.requests_in_flight", "", "Requests of webhooks that are under way.")
	failing := g.Int("queen.webhook.failing", "", "1 for a webhook of this broker whose last attempt failed or whose acks fail, by tenant, queue and group.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		runners, requests, failed := s.totals()
		o.Int(running, runners)
		o.Int(unassigned, s.unassigned.Load())
		o.Int(inFlight, requests)
		for _, k := range failed[:min(len(failed), s.deps.Config.Metrics.MaxQueues)] {
			o.Int(failing, 1, "tenant", k.Tenant.String(), "queue", k.Queue, "group", k.Group)
		}
	})
	return m
}

func (m *metrics) attempted(ctx context.Context, res *result) {
	m.attempts[res.outcome].Add(1)
	m.duration.Record(ctx, res.elapsed.Seconds())
}

// totals sums up the runners. The failing ones are sorted, so that a limited list names the same ones each time.
func (s *Service) totals() (runners, inFlight int64, failing []Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.runners {
		if p := r.status.read(); !p.stopped {
			runners, inFlight = runners+1, inFlight+int64(p.InFlight)
			if p.Failing || p.acksFail {
				failing = append(failing, r.key)
			}
		}
	}
	slices.SortFunc(failing, func(a, b Key) int {
		return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Group, b.Group), slices.Compare(a.Tenant[:], b.Tenant[:]))
	})
	return runners, inFlight, failing
}
