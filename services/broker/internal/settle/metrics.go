package settle

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wire"
)

// metrics counts items by their status and outcome.
type metrics struct {
	items [statuses][outcomes]*telemetry.Counter
}

const (
	completed = iota
	failed
	retried
	deadLettered
	statuses
)

const (
	accepted = iota
	noop
	unapplied
	rejected
	outcomes
)

func newMetrics(meter metric.Meter) *metrics {
	m := &metrics{}
	items := meters.NewAtomic(meter, "queen.ack.items", "Acknowledged items by the status sent and by outcome: accepted, noop, unapplied or refused. Only accepted ones had an effect.")
	for s, status := range [statuses]string{wire.AckCompleted, wire.AckFailed, wire.AckRetry, wire.AckDLQ} {
		for o, outcome := range [outcomes]string{"accepted", "noop", "unapplied", "refused"} {
			m.items[s][o] = items.With("status", status, "outcome", outcome)
		}
	}
	return m
}

func (m *metrics) acknowledged(items []wire.AckItem, results []wire.AckResult) {
	var counts [statuses][outcomes]int64
	for i := range items {
		status := completed
		switch items[i].Status {
		case wire.AckFailed:
			status = failed
		case wire.AckRetry:
			status = retried
		case wire.AckDLQ, wire.AckUnprocessable:
			status = deadLettered
		}
		outcome := rejected
		switch {
		case results[i].Noop:
			outcome = noop
		case results[i].Success && results[i].Unapplied:
			outcome = unapplied
		case results[i].Success:
			outcome = accepted
		}
		counts[status][outcome]++
	}
	for s := range counts {
		for o, n := range counts[s] {
			if n > 0 {
				m.items[s][o].Add(n)
			}
		}
	}
}

// count adds the results of a request to the counters of their queues. Items that are in no
// group, because their partition id is invalid or not the tenant's, are counted without a queue.
func (s *Service) count(results []wire.AckResult, groups []*group) {
	var t collector.Tally
	withoutQueue := len(results)
	for _, g := range groups {
		n := collector.Counts{Conflated: g.skipped}
		for _, i := range g.items {
			switch r := &results[i]; {
			case !r.Success:
				n.AckFailed++
			case !r.Noop && !r.Unapplied:
				n.AckSuccess++
			}
		}
		withoutQueue -= len(g.items)
		t.Add(s.Partitions.Queue(g.partition), &n)
	}
	if withoutQueue > 0 {
		t.Add(collector.Key{}, &collector.Counts{AckFailed: int64(withoutQueue)})
	}
	s.Counters.AddTally(&t, &collector.Counts{AckRequests: 1})
}
