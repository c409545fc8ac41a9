package timers

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/rates"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
)

type metrics struct {
	passes, probes, emptyClaims, sleeps meters.Counter
	claimed, fired, stale, failures     meters.Counter
	deadLettered, isolations, poisoned  meters.Counter
	lags, durations, passDurations      meters.Histogram[float64]
	tenants                             *tenantLateness
	phases                              *phases.Recorder

	// The gauges read these values.
	dueNow, pressure  atomic.Int64
	oldest, lastSleep atomic.Int64 // nanoseconds
	dueCapped, off    atomic.Bool
}

func newMetrics(meter metric.Meter) *metrics {
	fires := meters.NewCounter(meter, "queen.timers.fired", "", "Timers by the result of their fire: fired, stale.")
	m := &metrics{
		passes:       meters.NewCounter(meter, "queen.sweeper.cycles", "", "Cycles of the sweeper.").FromZero(),
		probes:       meters.NewCounter(meter, "queen.sweeper.probes", "", "Probes for timers that are due.").FromZero(),
		emptyClaims:  meters.NewCounter(meter, "queen.sweeper.empty_claims", "", "Cycles in which timers were due and none could be claimed.").FromZero(),
		sleeps:       meters.NewCounter(meter, "queen.sweeper.sleeps", "", "Sleeps between cycles, by reason: work, empty_claim, next (timer), idle."),
		claimed:      meters.NewCounter(meter, "queen.timers.claimed", "", "Timers claimed.").FromZero(),
		fired:        fires.With("result", "fired").FromZero(),
		stale:        fires.With("result", "stale").FromZero(),
		failures:     meters.NewCounter(meter, "queen.timers.fire_failures", "", "Timers whose fire failed: transient, permanent, configuration, lost (no response, and not fired)."),
		deadLettered: meters.NewCounter(meter, "queen.timers.dlq", "", "Timers moved to the dead-letter queue.").FromZero(),
		poisoned:     meters.NewCounter(meter, "queen.timers.poisoned", "", "Timers that used up their attempts: each becomes a dead letter, or is tried once more where that fails.").FromZero(),
		isolations:   meters.NewCounter(meter, "queen.timers.isolations", "", "Fires that failed permanently and were retried in parts.").FromZero(),
		lags: meters.NewSeconds(meter, "queen.timers.lateness", "How late timers were fired, from their due time to the commit.",
			0.001, 0.0025, 0.005, 0.01, 0.02, 0.03, 0.05, 0.075, 0.1, 0.2, 0.35, 0.5, 0.75, 1, 1.5, 2.5, 5, 10, 20, 30, 60, 120, 300, 900, 3600, 14400),
		durations: meters.NewSeconds(meter, "queen.timers.fire.duration", "Duration of the fire calls.",
			0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10),
		passDurations: meters.NewSeconds(meter, "queen.sweeper.cycle.duration", "Duration of the cycles: a probe and the drain of due timers.",
			0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30),
		tenants: newTenantLateness(meter),
		phases:  phases.New(meter),
	}
	for _, class := range []string{classTransient, classPermanent, classConfiguration, classLost} {
		m.failures.With("class", class).FromZero()
	}
	for _, band := range []string{bandWork, bandEmptyClaim, bandNext, bandIdle} {
		m.sleeps.With("band", band).FromZero()
	}
	m.gauges(meter)
	return m
}

func (m *metrics) gauges(meter metric.Meter) {
	meters.Gauge(meter, "queen.timers.due", "", "Timers that were due at the last probe, up to the cap of its count.", m.dueNow.Load)
	meters.Flag(meter, "queen.timers.due_capped", "1 where more timers may have been due than were counted.", m.dueCapped.Load)
	meters.Flag(meter, "queen.timers.fire_enabled", "0 while an operator has disabled firing.", func() bool { return !m.off.Load() })
	meters.Gauge(meter, "queen.sweeper.pressure", "", "Backoff level after database failures, from 0 (none) to 8.", m.pressure.Load)
	meters.Gauge(meter, "queen.timers.oldest_late", "s", "Lateness of the oldest due timer at the last probe.",
		func() float64 { return time.Duration(m.oldest.Load()).Seconds() })
	meters.Gauge(meter, "queen.sweeper.sleep", "ms", "Duration of the last pause between two cycles.",
		func() float64 { return float64(m.lastSleep.Load()) / float64(time.Millisecond) })
}

func (m *metrics) probed(ctx context.Context, due Due) {
	m.probes.Add(ctx, 1)
	m.dueNow.Store(int64(due.Due))
	m.dueCapped.Store(due.Capped)
	m.oldest.Store(int64(due.Late))
}

func (m *metrics) lag(ctx context.Context, tenant uuid.UUID, late time.Duration) {
	m.lags.Record(ctx, late.Seconds())
	m.tenants.fired(ctx, tenant, late)
}

// passTook records the duration of a pass.
func (m *metrics) passTook(ctx context.Context, elapsed time.Duration) {
	m.passDurations.Record(ctx, elapsed.Seconds())
	m.phases.Took(phases.Fire, elapsed)
}

// slept records the outcome of a pass.
func (m *metrics) slept(ctx context.Context, r outcome) {
	m.passes.Add(ctx, 1)
	m.sleeps.With("band", r.band()).Add(ctx, 1)
	m.pressure.Store(int64(r.pressure))
	if r.emptyClaim {
		m.emptyClaims.Add(ctx, 1)
		m.phases.Locked(ctx, phases.Fire)
	}
	if r.off {
		m.phases.Skipped(ctx, phases.Fire)
	}
}

// totals counts timers since the process started.
type totals struct{ claimed, fired, stale, failed, deadLettered atomic.Int64 }

func (s *totals) add(d Report) {
	s.claimed.Add(int64(d.Claimed))
	s.fired.Add(int64(d.Fired))
	s.stale.Add(int64(d.Stale))
	s.failed.Add(int64(d.Failed))
	s.deadLettered.Add(int64(d.DeadLettered))
}

// Rates adds the timer and key totals, and the result of the last probe, to the periodic statistics
// log line.
func (s *Sweeper) Rates(r *rates.Sample) {
	m := &s.totals
	r.Total(logging.KeyClaimedRate, m.claimed.Load())
	r.Total(logging.KeyFiredRate, m.fired.Load())
	r.Total(logging.KeyStaleRate, m.stale.Load())
	r.Total(logging.KeyFailedRate, m.failed.Load())
	r.Total(logging.KeyDeadLetteredRate, m.deadLettered.Load())
	r.Total(logging.KeyPrunedRate, s.keys.Pruned())
	r.State(slog.Int64(logging.KeyDue, s.metrics.dueNow.Load()), slog.Duration(logging.KeyLate, time.Duration(s.metrics.oldest.Load())),
		slog.Int64(logging.KeyPressure, s.metrics.pressure.Load()))
}
