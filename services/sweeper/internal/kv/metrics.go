package kv

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
)

const (
	outcomeDone   = "done"
	outcomeFailed = "failed"
	outcomeShed   = "shed"
)

type metrics struct {
	runs, pruned meters.Counter
	duration     meters.Histogram[float64]

	unpruned, lag atomic.Int64 // rows; nanoseconds
	capped        atomic.Bool  // the count of unpruned rows reached its limit

	// mu protects the results of the last rollup, below.
	mu      sync.Mutex
	tenants []TenantUsage
	known   int // number of tenants with keys or timers
	sampled bool
	tables  []TableSize
}

func newMetrics(meter metric.Meter, tasks ...*task) *metrics {
	m := &metrics{
		runs:   meters.NewCounter(meter, "queen.sweeper.upkeep", "", "Prunes and usage rollups by outcome: done, failed, shed (left out under pressure)."),
		pruned: meters.NewCounter(meter, "queen.kv.pruned", "", "Expired keys deleted.").FromZero(),
		duration: meters.NewSeconds(meter, "queen.sweeper.upkeep.duration", "Duration of prunes and usage rollups.",
			0.001, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 20, 60),
		tables: []TableSize{{Table: "kv"}, {Table: "log_timers"}},
	}
	for _, t := range tasks {
		t.done.Store(time.Now().UnixNano()) // count the age from startup, so that a task that never succeeds is visible
		for _, outcome := range []string{outcomeDone, outcomeFailed, outcomeShed} {
			m.runs.With("phase", t.phase.String(), "outcome", outcome).FromZero()
		}
	}
	m.healthGauges(meter, tasks)
	m.usageGauges(meters.NewGroup(meter))
	return m
}

// healthGauges registers the gauges that show maintenance falling behind.
func (m *metrics) healthGauges(meter metric.Meter, tasks []*task) {
	meters.Gauge(meter, "queen.kv.expired_not_pruned", "", "Expired keys that were still there after the last prune, counted up to eight times the batch size.", m.unpruned.Load)
	meters.Flag(meter, "queen.kv.expired_not_pruned_capped", "1 if more expired keys may remain than were counted.", m.capped.Load)
	meters.Gauge(meter, "queen.kv.expiry_lag", "s", "Time since the oldest unpruned key expired.", func() float64 { return time.Duration(m.lag.Load()).Seconds() })
	g := meters.NewGroup(meter)
	off := g.Int("queen.sweeper.upkeep.off", "", "1 if a key maintenance task is disabled until a restart because the schema lacks a required object or privilege.")
	age := g.Float("queen.sweeper.upkeep.age", "s", "Time since this process last completed the prune or the rollup.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		for _, t := range tasks {
			o.Int(off, meters.Bit(t.off.Load()), "phase", t.phase.String())
			o.Float(age, time.Since(time.Unix(0, t.done.Load())).Seconds(), "phase", t.phase.String())
		}
	})
}

// usageGauges registers the results of the rollup. Only the largest tenants get their own series.
func (m *metrics) usageGauges(g *meters.Group) {
	size := g.Int("queen.sweeper.table.size", "By", "Size of a table with its indexes, at the last usage rollup.")
	dead := g.Int("queen.sweeper.table.dead_rows", "", "Row versions of a table that wait for a vacuum, at the last usage rollup.")
	tenants := g.Int("queen.kv.usage.tenants", "", "Tenants with keys or timers at the last usage rollup.")
	sampled := g.Int("queen.kv.usage.sampled", "", "1 where the last usage rollup estimated from a part of the keys.")
	keys := g.Int("queen.kv.usage.rows", "", "Live keys of the largest tenants.")
	keyBytes := g.Int("queen.kv.usage.bytes", "", "Stored bytes of the values of the largest tenants.")
	keyRatio := g.Float("queen.kv.usage.ratio", "", "Share of their quota of keys that the largest tenants use, 0 without one.")
	timers := g.Int("queen.timers.usage.rows", "", "Timers of the largest tenants.")
	timerBytes := g.Int("queen.timers.usage.bytes", "", "Timer payload bytes of the largest tenants.")
	timerRatio := g.Float("queen.timers.usage.ratio", "", "Share of their quota of timers that the largest tenants use, 0 without one.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, t := range m.tables {
			o.Int(size, t.Bytes, "table", t.Table)
			o.Int(dead, t.Dead, "table", t.Table)
		}
		o.Int(tenants, int64(m.known))
		o.Int(sampled, meters.Bit(m.sampled))
		for _, u := range m.tenants {
			tenant := u.Tenant.String()
			o.Int(keys, u.KVRows, "tenant", tenant)
			o.Int(keyBytes, u.KVBytes, "tenant", tenant)
			o.Float(keyRatio, u.KVQuotaRatio, "tenant", tenant)
			o.Int(timers, u.TimerRows, "tenant", tenant)
			o.Int(timerBytes, u.TimerBytes, "tenant", tenant)
			o.Float(timerRatio, u.TimerQuotaRatio, "tenant", tenant)
		}
	})
}

func (m *metrics) expired(ctx context.Context, e Expired) {
	m.pruned.Add(ctx, int64(e.Deleted))
	m.unpruned.Store(int64(e.Unpruned))
	m.capped.Store(e.Capped)
	m.lag.Store(int64(e.Lag))
}

func (m *metrics) measured(u Usage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.known = 0
	for _, t := range u.Tenants {
		if t.KVRows > 0 || t.TimerRows > 0 { // a tenant whose usage dropped to zero is listed one last time
			m.known++
		}
	}
	m.sampled = u.Sampled
	m.tenants = append(m.tenants[:0], u.Tenants[:min(len(u.Tenants), TenantsMax)]...)
}

func (m *metrics) sized(sizes []TableSize) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tables = sizes
}

func (m *metrics) ran(ctx context.Context, t *task, outcome string) {
	m.runs.With("phase", t.phase.String(), "outcome", outcome).Add(ctx, 1)
}
