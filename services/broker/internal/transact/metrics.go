package transact

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// metrics counts transactions by outcome, and their operations on keys and timers.
type metrics struct {
	transactions map[string]meters.Counter
	unlabelled   meters.Counter // for an outcome that is not listed
	keys, timers meters.Counter
}

// Outcomes of a transaction, in addition to the wire.Reason values.
const (
	outcomeCommitted  = "committed"
	outcomeOverloaded = "overloaded"
	outcomeUnknown    = "unknown"
	outcomeFailed     = "failed"
	outcomeHeldBack   = "held_back" // rejected by a switch, quota or rate limit for keys or timers
)

func newMetrics(meter metric.Meter) *metrics {
	all := meters.NewCounter(meter, "queen.transaction.bundles", "", "Transactions by outcome; a rejected one is counted under its reason.")
	kvTimers := meters.NewCounter(meter, "queen.transaction.riders", "", "Operations on keys and timers that were committed by transactions.")
	m := &metrics{transactions: map[string]meters.Counter{}, unlabelled: all, keys: kvTimers.With("kind", wire.RiderKV), timers: kvTimers.With("kind", wire.RiderTimer)}
	for _, o := range []string{
		outcomeCommitted, outcomeOverloaded, outcomeUnknown, outcomeFailed, outcomeHeldBack,
		wire.ReasonBadRequest, wire.ReasonDuplicate, wire.ReasonAckRejected, wire.ReasonMisaligned, wire.ReasonDBError,
		wire.ReasonKVPrecondition, wire.ReasonTimerHorizon, wire.ReasonTooLarge,
	} {
		m.transactions[o] = all.With("outcome", o)
	}
	return m
}

func (m *metrics) record(ctx context.Context, resp wire.TxResponse, err error) {
	outcome := resp.Reason
	var malformed *wire.Error
	var heldBack *wire.RejectionError
	switch {
	case errors.As(err, &malformed):
		outcome = wire.ReasonBadRequest
	case errors.As(err, &heldBack):
		outcome = outcomeHeldBack
	case errors.Is(err, ErrOverloaded):
		outcome = outcomeOverloaded
	case errors.Is(err, ErrUnknown):
		outcome = outcomeUnknown
	case err != nil:
		outcome = outcomeFailed
	case resp.Success:
		outcome = outcomeCommitted
	}
	series, listed := m.transactions[outcome]
	if !listed {
		series = m.unlabelled
	}
	series.Add(ctx, 1)
}

// countKVTimers counts the key and timer operations of a committed transaction.
func (m *metrics) countKVTimers(ctx context.Context, r *kvTimerOps) {
	if r == nil {
		return
	}
	m.keys.Add(ctx, int64(r.keys.Ops))
	m.timers.Add(ctx, int64(r.timers.Count))
}

// count adds a committed transaction to the counters of its queues.
func (t *request) count(out *store.TransactionResult) {
	var tally collector.Tally
	t.pushes.Count(&tally)
	for i := range t.tx.Acks {
		a := &t.tx.Acks[i]
		n := collector.Counts{Conflated: out.Acks[i].Skipped}
		for k := range a.Hashes {
			if effect := out.Effects[i].Of(k); effect == store.EffectApplied || effect == store.EffectHead {
				n.AckSuccess++
			}
		}
		tally.Add(t.Partitions.Queue(a.PartitionID), &n)
	}
	t.Counters.AddTally(&tally, &collector.Counts{Transactions: 1})
}
