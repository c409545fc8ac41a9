package retention

import (
	"context"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/rates"
)

type metrics struct {
	totals totals

	passes, evictionRuns      meters.Counter
	segments, messages, bytes meters.Counter
	rows                      map[string]meters.Counter // by phase, for those that delete no segments
	timeouts, failures        meters.Counter
	phases, durations         meters.Histogram[float64]

	// The gauges read these values.
	led        atomic.Bool  // this replica got the lock at its last attempt
	unconsumed atomic.Int64 // unknown unless led is set
	oldest     atomic.Int64 // nanoseconds, or unknown
	succeeded  atomic.Int64 // last success, in Unix nanoseconds

	// ledLatest reads from the database whether no other replica has led a pass since this one did.
	ledLatest func(context.Context) (bool, error)
}

// leaderCheckTimeout limits how long a scrape waits for the database.
const leaderCheckTimeout = 500 * time.Millisecond

// unknown marks a gauge that has no value.
const unknown = -1

func newMetrics(meter metric.Meter, ledLatest func(context.Context) (bool, error)) *metrics {
	buckets := []float64{0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10}
	m := &metrics{
		passes:       meters.NewCounter(meter, "queen.retention.cycles", "", "Retention cycles, by outcome."),
		evictionRuns: meters.NewCounter(meter, "queen.retention.eviction_turns", "", "Eviction-only runs between cycles.").FromZero(),
		segments:     meters.NewCounter(meter, "queen.retention.segments", "", "Segments deleted, by phase."),
		messages:     meters.NewCounter(meter, "queen.retention.messages", "", "Messages deleted, by phase."),
		bytes:        meters.NewCounter(meter, "queen.retention.bytes", "By", "Stored bytes of the segments deleted, by phase."),
		rows: map[string]meters.Counter{
			PhaseTxns:     meters.NewCounter(meter, "queen.retention.sidecar_rows", "", "Rows of the hash sidecar deleted."),
			PhaseCleanup:  meters.NewCounter(meter, "queen.retention.partitions", "", "Empty partitions deleted."),
			PhaseDeletion: meters.NewCounter(meter, "queen.retention.deleted_queue_rows", "", "Rows of deleted queues removed."),
			PhaseTraces:   meters.NewCounter(meter, "queen.retention.traces", "", "Traces deleted because of their age."),
			PhaseMetrics:  meters.NewCounter(meter, "queen.retention.metrics_rows", "", "Rows deleted from the metrics tables and from the record of recent pushes."),
			PhaseRescan:   meters.NewCounter(meter, "queen.retention.repaired_watermarks", "", "Partitions whose watermark was wrong and has been repaired."),
		},
		timeouts:  meters.NewCounter(meter, "queen.retention.step_timeouts", "", "Steps that did not get their lock in time or took too long, by phase."),
		failures:  meters.NewCounter(meter, "queen.retention.step_failures", "", "Steps that failed, by phase."),
		durations: meters.NewSeconds(meter, "queen.retention.cycle.duration", "Duration of the cycles that this replica led.", buckets...),
		phases:    meters.NewSeconds(meter, "queen.retention.phase.duration", "Duration of the phases of a cycle, by phase.", buckets...),
		ledLatest: ledLatest,
	}
	for _, outcome := range []string{outcomeSkipped, outcomeFailed, outcomeSwept, outcomeIdle} {
		m.passes.With("outcome", outcome).FromZero()
	}
	for _, p := range phases {
		m.count(context.Background(), Phase{Name: p.name}) // exports its series as zero
	}
	m.leads(false)
	m.succeeded.Store(time.Now().UnixNano()) // count from startup, so that passes that never succeed are visible
	m.gauges(meter)
	return m
}

func (m *metrics) gauges(meter metric.Meter) {
	g := meters.NewGroup(meter)
	leader := g.Int("queen.retention.leader", "", "1 on the replica that leads the current cycle or led the latest one, 0 on all others. Replicas take turns.")
	unconsumed := g.Int("queen.retention.held_lanes", "", "Partitions that are due and held by a slow group; none if this replica skipped or aborted its last cycle.")
	oldest := g.Float("queen.retention.oldest_due", "s", "For how long the oldest segment has been due, held ones included; none if this replica skipped or aborted its last cycle.")
	age := g.Float("queen.retention.since_success", "s", "Time since this replica last ran a cycle without an error, or skipped one because another replica held the lock.")
	g.Observe(func(ctx context.Context, o meters.Observer) {
		o.Int(leader, m.leader(ctx))
		if n := m.unconsumed.Load(); n != unknown {
			o.Int(unconsumed, n)
		}
		if n := m.oldest.Load(); n != unknown {
			o.Float(oldest, time.Duration(n).Seconds())
		}
		o.Float(age, time.Since(time.Unix(0, m.succeeded.Load())).Seconds())
	})
}

// leader returns the value of the leader gauge. The lock is free between passes, so several
// replicas can each have got it at their last attempt, and only the database knows which was the
// latest. If the database does not respond, the replica reports its own last attempt.
func (m *metrics) leader(ctx context.Context) int64 {
	if !m.led.Load() {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, leaderCheckTimeout)
	defer cancel()
	if latest, err := m.ledLatest(ctx); err == nil && !latest {
		return 0
	}
	return 1
}

// leads records whether this replica took the lock and kept it for the whole pass. Otherwise it
// clears the gauges of due work, which only the leader knows.
func (m *metrics) leads(got bool) {
	m.led.Store(got)
	if got {
		return
	}
	m.unconsumed.Store(unknown)
	m.oldest.Store(unknown)
}

func (m *metrics) plan(p Plan) {
	var oldest int64
	for _, q := range p.Queues {
		oldest = max(oldest, int64(q.OldestDue))
	}
	m.oldest.Store(oldest)
}

func (m *metrics) pass(ctx context.Context, r Report, outcome string) {
	m.passes.With("outcome", outcome).Add(ctx, 1)
	if outcome != outcomeFailed {
		m.succeeded.Store(time.Now().UnixNano())
	}
	if outcome != outcomeSkipped {
		m.durations.Record(ctx, r.Elapsed.Seconds())
	}
}

func (m *metrics) phase(ctx context.Context, p Phase) {
	m.totals.add(p)
	m.phases.With("phase", p.Name).Record(ctx, p.Elapsed.Seconds())
	m.count(ctx, p)
}

func (m *metrics) count(ctx context.Context, p Phase) {
	m.timeouts.With("phase", p.Name).Add(ctx, p.TimedOut)
	m.failures.With("phase", p.Name).Add(ctx, p.Failed)
	if rows, ok := m.rows[p.Name]; ok {
		rows.Add(ctx, p.Rows)
		return
	}
	m.segments.With("phase", p.Name).Add(ctx, p.Segments)
	m.messages.With("phase", p.Name).Add(ctx, p.Messages)
	m.bytes.With("phase", p.Name).Add(ctx, p.Bytes)
}

// totals counts this replica's work since it started.
type totals struct {
	segments, messages, bytes, evicted   atomic.Int64
	sidecar, partitions, timeouts, fails atomic.Int64
}

func (s *totals) add(p Phase) {
	s.timeouts.Add(p.TimedOut)
	s.fails.Add(p.Failed)
	switch p.Name {
	case PhaseRetention:
		s.segments.Add(p.Segments)
		s.messages.Add(p.Messages)
		s.bytes.Add(p.Bytes)
	case PhaseEviction:
		s.segments.Add(p.Segments)
		s.evicted.Add(p.Messages)
		s.bytes.Add(p.Bytes)
	case PhaseTxns:
		s.sidecar.Add(p.Rows)
	case PhaseCleanup:
		s.partitions.Add(p.Rows)
	}
}

// Rates adds the deletion totals to the periodic statistics log line.
func (r *Retention) Rates(s *rates.Sample) {
	m := &r.metrics.totals
	s.Total(logging.KeySegmentsRate, m.segments.Load())
	s.Total(logging.KeyMessagesRate, m.messages.Load())
	s.Total(logging.KeyEvictedRate, m.evicted.Load())
	s.Total(logging.KeyBytesRate, m.bytes.Load())
	s.Total(logging.KeyTxnsRate, m.sidecar.Load())
	s.Total(logging.KeyPartitionsRate, m.partitions.Load())
	s.Total(logging.KeyStepTimeoutsRate, m.timeouts.Load())
	s.Total(logging.KeyStepFailuresRate, m.fails.Load())
}
