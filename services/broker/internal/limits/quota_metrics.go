package limits

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// Reasons for a rejection, as labelled in metrics. A missing grant counts as overQuota.
const (
	rateLimited = iota
	overQuota
	noPool
	disabled
	reasons
)

func reasonNames() [reasons]string {
	return [reasons]string{"rate_limited", "quota", "pool", "disabled"}
}

// maxShown limits the series of the occupancy gauge to those closest to a limit.
const maxShown = 100

type quotaMetrics struct {
	reads, writes, timers metric.Int64Counter
	reasons               [reasons]metric.MeasurementOption
}

func newQuotaMetrics(meter metric.Meter, k *Quotas) (*quotaMetrics, error) {
	m := &quotaMetrics{}
	var errs [4]error
	m.reads, errs[0] = meter.Int64Counter("queen.kv.read_rejected", metric.WithDescription("Calls with reads of keys that were rejected, by reason."))
	m.writes, errs[1] = meter.Int64Counter("queen.kv.write_rejected", metric.WithDescription("Calls with writes of keys that were rejected, by reason."))
	m.timers, errs[2] = meter.Int64Counter("queen.timers.schedule_rejected",
		metric.WithDescription("Calls with schedules of timers that were rejected, by reason."))
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	for r, name := range reasonNames() {
		m.reasons[r] = metric.WithAttributeSet(attribute.NewSet(attribute.String("reason", name)))
		// Export zeros, so that an alert sees the first rejection as an increase.
		for _, c := range []metric.Int64Counter{m.reads, m.writes, m.timers} {
			c.Add(context.Background(), 0, m.reasons[r])
		}
	}
	errs[3] = observe(meter, k)
	return m, errors.Join(errs[:]...)
}

func (m *quotaMetrics) rejectedKV(reason int, reads, writes bool) {
	if reads {
		m.reads.Add(context.Background(), 1, m.reasons[reason])
	}
	if writes {
		m.writes.Add(context.Background(), 1, m.reasons[reason])
	}
}

func (m *quotaMetrics) rejectedTimers(reason int) {
	m.timers.Add(context.Background(), 1, m.reasons[reason])
}

// KVPoolRejected counts a call that found the pool exhausted, or was rejected because earlier calls
// did.
func (k *Quotas) KVPoolRejected(reads, writes bool) { k.metrics.rejectedKV(noPool, reads, writes) }

// TimersPoolRejected counts a call with schedules that found the pool exhausted.
func (k *Quotas) TimersPoolRejected() { k.metrics.rejectedTimers(noPool) }

func observe(meter metric.Meter, k *Quotas) error {
	var gauges [4]metric.Int64ObservableGauge
	var errs [6]error
	for i, g := range [...]struct{ name, help string }{
		{"queen.kv.quota_tenants", "Tenants with a stored quota or usage."},
		{"queen.kv.quota_hot", "Active tenants that are close to one of their limits."},
		{"queen.kv.enabled", "1 while operations on keys are switched on."},
		{"queen.timers.schedule_enabled", "1 while the scheduling of timers is switched on."},
	} {
		gauges[i], errs[i] = meter.Int64ObservableGauge(g.name, metric.WithDescription(g.help))
	}
	age, err := meter.Float64ObservableGauge("queen.kv.quota_age", metric.WithUnit("s"),
		metric.WithDescription("Time since the quotas were last read; 0 before the first read."))
	errs[4] = err
	share, err := meter.Float64ObservableGauge("queen.kv.occupancy", metric.WithDescription(
		"Share of its limit that a tenant occupies: rows, bytes or timers. The hundred tenants closest to a limit are shown."))
	errs[5] = err
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	_, err = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		s, on := k.Summary(), k.Switches()
		for i, n := range [...]int{s.Tenants, s.Hot, quotaBit(on.KV), quotaBit(on.TimersSchedule)} {
			o.ObserveInt64(gauges[i], int64(n))
		}
		o.ObserveFloat64(age, s.Age.Truncate(time.Millisecond).Seconds())
		for _, f := range k.fullest(maxShown) {
			o.ObserveFloat64(share, f.share, metric.WithAttributes(
				attribute.String("tenant", f.tenant), attribute.String("resource", f.resource)))
		}
		return nil
	}, gauges[0], gauges[1], gauges[2], gauges[3], age, share)
	return err
}

func quotaBit(on bool) int {
	if on {
		return 1
	}
	return 0
}

// fill is the used fraction of one resource of a tenant.
type fill struct {
	tenant, resource string
	share            float64
}

// fullest returns the limited resources with the highest used fractions, in descending order.
func (k *Quotas) fullest(most int) []fill {
	var all []fill
	for _, t := range k.tenants.Values() {
		all = t.appendFills(all)
	}
	slices.SortFunc(all, func(a, b fill) int {
		switch {
		case a.share > b.share:
			return -1
		case a.share < b.share:
			return 1
		}
		return 0
	})
	return all[:min(len(all), most)]
}

func (t *tenant) appendFills(all []fill) []fill {
	t.mu.Lock()
	defer t.mu.Unlock()
	for r, name := range resourceNames() {
		if t.use[r].limit != noLimit {
			all = append(all, fill{t.id.String(), name, t.use[r].share()})
		}
	}
	return all
}
