package webhooks

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/telemetry"
)

type metrics struct {
	attempts map[outcome]*telemetry.Counter
	filtered *telemetry.Counter
	duration metric.Float64Histogram
}

func newMetrics(meter metric.Meter, s *Service) (*metrics, error) {
	attempts, attemptsErr := telemetry.NewCounters(meter, "queen.webhook.attempts", "Requests of webhooks by how they ended.")
	filtered, filteredErr := telemetry.NewCounters(meter, "queen.webhook.filtered", "Messages that a filter completed without a request.")
	duration, err := meter.Float64Histogram("queen.webhook.attempt.duration", metric.WithUnit("s"), metric.WithDescription("Duration of the requests of webhooks."),
		metric.WithExplicitBucketBoundaries(0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900))
	m := &metrics{attempts: map[outcome]*telemetry.Counter{}, filtered: filtered.With(), duration: duration}
	for _, o := range []outcome{
		outcomeSuccess, outcomeGone, outcomeRetryAfter, outcomeStatus, outcomeTimeout, outcomeConnection, outcomeBlocked, outcomeCancelled,
	} {
		m.attempts[o] = attempts.With(attribute.String("outcome", string(o)))
	}
	return m, errors.Join(attemptsErr, filteredErr, err, observeRunners(meter, s))
}

func (m *metrics) attempted(ctx context.Context, res *result) {
	m.attempts[res.outcome].Add(1)
	m.duration.Record(ctx, res.elapsed.Seconds())
}

func observeRunners(meter metric.Meter, s *Service) (err error) {
	gauge := func(name, help string) metric.Int64ObservableGauge {
		g, problem := meter.Int64ObservableGauge(name, metric.WithDescription(help))
		err = errors.Join(err, problem)
		return g
	}
	running := gauge("queen.webhooks.running", "Webhooks that this broker runs.")
	unassigned := gauge("queen.webhooks.unassigned", "Webhooks of active tenants that no broker runs.")
	inFlight := gauge("queen.webhook.requests_in_flight", "Requests of webhooks that are under way.")
	failing := gauge("queen.webhook.failing", "1 for a webhook of this broker whose last attempt failed.")
	if err != nil {
		return err
	}
	_, err = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		runners, requests, failed := s.totals()
		o.ObserveInt64(running, runners)
		o.ObserveInt64(unassigned, s.unassigned.Load())
		o.ObserveInt64(inFlight, requests)
		for _, k := range failed[:min(len(failed), s.cfg.MaxLabeled)] {
			o.ObserveInt64(failing, 1, metric.WithAttributes(
				attribute.String("tenant", k.Tenant.String()), attribute.String("queue", k.Queue), attribute.String("group", k.Group)))
		}
		return nil
	}, running, unassigned, inFlight, failing)
	return err
}

// totals sums up the runners. The failing ones are sorted, so that a limited list names the same ones each time.
func (s *Service) totals() (runners, inFlight int64, failing []store.WebhookKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.runners {
		if p := r.status.read(); !p.stopped {
			runners, inFlight = runners+1, inFlight+int64(p.InFlight)
			if p.Failing {
				failing = append(failing, r.key)
			}
		}
	}
	slices.SortFunc(failing, func(a, b store.WebhookKey) int {
		return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Group, b.Group), slices.Compare(a.Tenant[:], b.Tenant[:]))
	})
	return runners, inFlight, failing
}
