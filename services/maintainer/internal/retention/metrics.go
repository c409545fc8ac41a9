package retention

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
)

type metrics struct {
	totals totals

	cycles, evictionRuns                metric.Int64Counter
	segments, messages, bytes           metric.Int64Counter
	sidecar, partitions, rows, repaired metric.Int64Counter
	deleted, traces                     metric.Int64Counter
	timeouts, failures                  metric.Int64Counter
	phases, durations                   metric.Float64Histogram

	// The gauges read these values.
	led       atomic.Bool  // this replica got the lock at its last attempt
	held      atomic.Int64 // unknown unless led is set
	oldest    atomic.Int64 // nanoseconds, or unknown
	succeeded atomic.Int64 // last success, in Unix nanoseconds

	// ledLatest reads from the database whether no other replica has led a cycle since this one did.
	ledLatest func(context.Context) (bool, error)
}

// leaderCheckTimeout limits how long a scrape waits for the database.
const leaderCheckTimeout = 500 * time.Millisecond

// unknown marks a gauge that has no value.
const unknown = -1

func newMetrics(meter metric.Meter, ledLatest func(context.Context) (bool, error)) (*metrics, error) {
	m := &metrics{ledLatest: ledLatest}
	m.leads(false)
	m.succeeded.Store(time.Now().UnixNano()) // count from startup, so that cycles that never succeed are visible
	var errs []error
	for _, c := range []struct {
		to         *metric.Int64Counter
		name, help string
		opts       []metric.Int64CounterOption
	}{
		{&m.cycles, "cycles", "Retention cycles, by outcome.", nil},
		{&m.evictionRuns, "eviction_turns", "Eviction-only runs between cycles.", nil},
		{&m.segments, "segments", "Segments deleted, by phase.", nil},
		{&m.messages, "messages", "Messages deleted, by phase.", nil},
		{&m.bytes, "bytes", "Stored bytes of the segments deleted, by phase.", []metric.Int64CounterOption{metric.WithUnit("By")}},
		{&m.sidecar, "sidecar_rows", "Rows of the hash sidecar deleted.", nil},
		{&m.partitions, "partitions", "Empty partitions deleted.", nil},
		{&m.deleted, "deleted_queue_rows", "Rows of deleted queues removed.", nil},
		{&m.traces, "traces", "Traces deleted because of their age.", nil},
		{&m.rows, "metrics_rows", "Rows deleted from the metrics tables and from the record of recent pushes.", nil},
		{&m.repaired, "repaired_watermarks", "Partitions whose watermark was wrong and has been repaired.", nil},
		{&m.timeouts, "step_timeouts", "Steps that did not get their lock in time or took too long, by phase.", nil},
		{&m.failures, "step_failures", "Steps that failed, by phase.", nil},
	} {
		var err error
		*c.to, err = meter.Int64Counter("queen.retention."+c.name, append(c.opts, metric.WithDescription(c.help))...)
		errs = append(errs, err)
	}
	var err error
	m.durations, err = meter.Float64Histogram("queen.retention.cycle.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of the cycles that this replica led."), buckets())
	errs = append(errs, err)
	m.phases, err = meter.Float64Histogram("queen.retention.phase.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of the phases of a cycle, by phase."), buckets())
	errs = append(errs, err, m.gauges(meter))
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	m.zero(context.Background())
	return m, nil
}

// zero creates every series at startup, because rate() misses the first increment of a series that
// did not exist before.
func (m *metrics) zero(ctx context.Context) {
	for _, outcome := range []string{outcomeSkipped, outcomeFailed, outcomeSwept, outcomeIdle} {
		m.cycles.Add(ctx, 0, metric.WithAttributes(attribute.String("outcome", outcome)))
	}
	m.evictionRuns.Add(ctx, 0)
	for _, p := range phases {
		m.count(ctx, Phase{Name: p.name})
	}
}

func buckets() metric.HistogramOption {
	return metric.WithExplicitBucketBoundaries(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10)
}

func (m *metrics) gauges(meter metric.Meter) error {
	_, err1 := meter.Int64ObservableGauge("queen.retention.leader",
		metric.WithDescription("1 on the replica that leads the current cycle or led the latest one, 0 on all others. Replicas take turns."),
		metric.WithInt64Callback(func(ctx context.Context, o metric.Int64Observer) error {
			o.Observe(m.leader(ctx))
			return nil
		}))
	_, err2 := meter.Int64ObservableGauge("queen.retention.held_lanes",
		metric.WithDescription("Partitions that are due and held by a slow group; none if this replica skipped or aborted its last cycle."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			if n := m.held.Load(); n != unknown {
				o.Observe(n)
			}
			return nil
		}))
	_, err3 := meter.Float64ObservableGauge("queen.retention.oldest_due", metric.WithUnit("s"),
		metric.WithDescription("For how long the oldest segment has been due, held ones included; none if this replica skipped or aborted its last cycle."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			if n := m.oldest.Load(); n != unknown {
				o.Observe(float64(n) / 1e9)
			}
			return nil
		}))
	_, err4 := meter.Float64ObservableGauge("queen.retention.since_success", metric.WithUnit("s"),
		metric.WithDescription("Time since this replica last ran a cycle without an error, or skipped one because another replica held the lock."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			o.Observe(time.Since(time.Unix(0, m.succeeded.Load())).Seconds())
			return nil
		}))
	return errors.Join(err1, err2, err3, err4)
}

// leader returns the value of the leader gauge. The lock is free between cycles, so several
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

// leads records whether this replica took the lock and kept it for the whole cycle. Otherwise it
// clears the gauges of due work, which only the leader knows.
func (m *metrics) leads(got bool) {
	m.led.Store(got)
	if got {
		return
	}
	m.held.Store(unknown)
	m.oldest.Store(unknown)
}

func (m *metrics) plan(p store.Plan) {
	var oldest int64
	for _, q := range p.Queues {
		oldest = max(oldest, int64(q.OldestDue))
	}
	m.oldest.Store(oldest)
}

func (m *metrics) holds(partitions int64) { m.held.Store(partitions) }

func (m *metrics) cycle(ctx context.Context, r Report, outcome string) {
	m.cycles.Add(ctx, 1, metric.WithAttributes(attribute.String("outcome", outcome)))
	if outcome != outcomeFailed {
		m.succeeded.Store(time.Now().UnixNano())
	}
	if outcome != outcomeSkipped {
		m.durations.Record(ctx, r.Elapsed.Seconds())
	}
}

func (m *metrics) evictionRun(ctx context.Context) { m.evictionRuns.Add(ctx, 1) }

func (m *metrics) phase(ctx context.Context, p Phase) {
	m.totals.add(p)
	m.phases.Record(ctx, p.Elapsed.Seconds(), metric.WithAttributes(attribute.String("phase", p.Name)))
	m.count(ctx, p)
}

func (m *metrics) count(ctx context.Context, p Phase) {
	label := metric.WithAttributes(attribute.String("phase", p.Name))
	m.timeouts.Add(ctx, p.TimedOut, label)
	m.failures.Add(ctx, p.Failed, label)
	switch p.Name {
	case PhaseRetention, PhaseEviction:
		m.segments.Add(ctx, p.Segments, label)
		m.messages.Add(ctx, p.Messages, label)
		m.bytes.Add(ctx, p.Bytes, label)
	case PhaseTxns:
		m.sidecar.Add(ctx, p.Rows)
	case PhaseCleanup:
		m.partitions.Add(ctx, p.Rows)
	case PhaseDeletion:
		m.deleted.Add(ctx, p.Rows)
	case PhaseTraces:
		m.traces.Add(ctx, p.Rows)
	case PhaseMetrics:
		m.rows.Add(ctx, p.Rows)
	case PhaseRescan:
		m.repaired.Add(ctx, p.Rows)
	}
}
