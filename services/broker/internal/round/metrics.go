package round

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/telemetry"
)

// The span attributes of a round. The spans of its requests name the queues and partitions.
const (
	partitionsKey = attribute.Key("queen.lanes")
	messagesKey   = attribute.Key("queen.messages")
	rowsKey       = attribute.Key("queen.rows")
	claimsKey     = attribute.Key("queen.claims")
)

// gaugePeriod is the shortest period over which the gauges are averaged.
const gaugePeriod = time.Second

type metrics struct {
	ackRounds, ackRows          *telemetry.Counter
	claimRounds, served, missed *telemetry.Counter

	mu            sync.Mutex // protects the fields below
	current, last period
	since         time.Time // start of current
}

// period sums up the rounds of some time.
type period struct {
	rounds, parts int
	took, length  time.Duration
}

func newMetrics(meter metric.Meter, slow *slowQueues) *metrics {
	claims := meters.NewAtomic(meter, "queen.pop.fusion.claims", "Pops that rounds claimed for, by outcome.")
	m := &metrics{
		ackRounds:   meters.NewAtomic(meter, "queen.ack.fusion.commits", "Rounds that carried acks of whole batches.").With(),
		ackRows:     meters.NewAtomic(meter, "queen.ack.fusion.rows", "Cursor updates, accepted or rejected, in those rounds.").With(),
		claimRounds: meters.NewAtomic(meter, "queen.pop.fusion.calls", "Rounds that claimed for pops.").With(),
		served:      claims.With("outcome", "served"), missed: claims.With("outcome", "missed"),
		since: time.Now(),
	}
	g := meters.NewGroup(meter)
	rate := g.Float("queen.admission.trains_per_s", "", "Rounds per second.")
	parts := g.Float("queen.admission.txn_per_train", "", "Segments, acknowledged batches and claims of an average round.")
	millis := g.Float("queen.admission.cycle_ms", "", "Duration of an average round, in milliseconds.")
	slowCount := g.Int("queen.slow_queues", "", "Queues that an old snapshot has slowed.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		o.Int(slowCount, int64(len(*slow.queues.Load())))
		p := m.recent()
		o.Float(rate, float64(p.rounds)/max(p.length, gaugePeriod).Seconds())
		o.Float(parts, float64(p.parts)/float64(max(p.rounds, 1)))
		o.Float(millis, p.took.Seconds()*1000/float64(max(p.rounds, 1)))
	})
	return m
}

// recent returns the last period, which ends now unless it would be shorter than gaugePeriod.
func (m *metrics) recent() period {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current.length = time.Since(m.since); m.current.length >= gaugePeriod {
		m.last, m.current, m.since = m.current, period{}, time.Now()
	}
	return m.last
}

// record counts a round and describes it in its span. The pushes count their own call.
func (r *Runner) record(ctx context.Context, w *Work, took time.Duration, err error) {
	served, claimed, pushed := 0, 0, 0
	for i := 0; err == nil && i < len(w.Claims); i++ {
		partitions := w.Claims[i].Result.Claimed
		served += min(len(partitions), 1)
		for n := range partitions {
			claimed += partitions[n].Messages()
		}
	}
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		for i := range w.Segments {
			pushed += w.Segments[i].Count
		}
		span.SetAttributes(partitionsKey.Int(len(w.Segments)), messagesKey.Int(pushed), rowsKey.Int(len(w.Acks)), claimsKey.Int(len(w.Claims)))
	}
	m := r.metrics
	if len(w.Acks) > 0 {
		if r.Calls.Fired(ctx, dbcall.Ack, len(w.Acks), took); err == nil {
			m.ackRounds.Add(1)
			m.ackRows.Add(int64(len(w.Acks)))
		}
	}
	if len(w.Claims) > 0 {
		if r.Calls.Fired(ctx, dbcall.Pop, claimed, took); err == nil {
			m.claimRounds.Add(1)
			m.served.Add(int64(served))
			m.missed.Add(int64(len(w.Claims) - served))
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.rounds++
	m.current.parts += len(w.Segments) + len(w.Acks) + len(w.Claims)
	m.current.took += took
}
