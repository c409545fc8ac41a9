package limits

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
)

// Reasons for a rejection, as labelled in metrics. A missing grant counts as overQuota.
const (
	rateLimited = iota
	overQuota
	noPool
	disabled
	reasons
)

// maxShown limits the series of the occupancy gauge to those closest to a limit.
const maxShown = 100

type quotaMetrics struct{ reads, writes, timers [reasons]meters.Counter }

func newQuotaMetrics(meter metric.Meter, k *Quotas) *quotaMetrics {
	byReason := func(name, help string) (series [reasons]meters.Counter) {
		counter := meters.NewCounter(meter, name, "", help)
		for r, reason := range [reasons]string{"rate_limited", "quota", "pool", "disabled"} {
			series[r] = counter.With("reason", reason).FromZero()
		}
		return series
	}
	meters.Flag(meter, "queen.kv.enabled", "1 while operations on keys are switched on.", func() bool { return k.Switches().KV })
	meters.Flag(meter, "queen.timers.schedule_enabled", "1 while the scheduling of timers is switched on.", func() bool { return k.Switches().TimersSchedule })
	g := meters.NewGroup(meter)
	tenants := g.Int("queen.kv.quota_tenants", "", "Tenants with a stored quota or usage.")
	hot := g.Int("queen.kv.quota_hot", "", "Active tenants that are close to one of their limits.")
	age := g.Float("queen.kv.quota_age", "s", "Time since the quotas were last read; 0 before the first read.")
	share := g.Float("queen.kv.occupancy", "", "Share of its limit that a tenant occupies: rows, bytes or timers. The hundred tenants closest to a limit are shown.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		s := k.Summary()
		o.Int(tenants, int64(s.Tenants))
		o.Int(hot, int64(s.Hot))
		o.Float(age, s.Age.Truncate(time.Millisecond).Seconds())
		for _, f := range k.fullest(maxShown) {
			o.Float(share, f.share, "tenant", f.tenant, "resource", f.resource)
		}
	})
	return &quotaMetrics{
		reads:  byReason("queen.kv.read_rejected", "Calls with reads of keys that were rejected, by reason."),
		writes: byReason("queen.kv.write_rejected", "Calls with writes of keys that were rejected, by reason."),
		timers: byReason("queen.timers.schedule_rejected", "Calls with schedules of timers that were rejected, by reason."),
	}
}

// fullest returns the limited resources with the highest used fractions, in descending order.
func (k *Quotas) fullest(most int) []fill {
	var all []fill
	for _, t := range k.tenants.Values() {
		all = t.appendFills(all)
	}
	slices.SortFunc(all, func(a, b fill) int { return cmp.Compare(b.share, a.share) })
	return all[:min(len(all), most)]
}

func (m *quotaMetrics) rejectedKV(reason int, reads, writes bool) {
	if reads {
		m.reads[reason].Add(context.Background(), 1)
	}
	if writes {
		m.writes[reason].Add(context.Background(), 1)
	}
}

func (m *quotaMetrics) rejectedTimers(reason int) {
	m.timers[reason].Add(context.Background(), 1)
}

// KVPoolRejected counts a call that found the pool exhausted, or was rejected because earlier calls
// did.
func (k *Quotas) KVPoolRejected(reads, writes bool) { k.metrics.rejectedKV(noPool, reads, writes) }

// TimersPoolRejected counts a call with schedules that found the pool exhausted.
func (k *Quotas) TimersPoolRejected() { k.metrics.rejectedTimers(noPool) }

// fill is the used fraction of one resource of a tenant.
type fill struct {
	tenant, resource string
	share            float64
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
