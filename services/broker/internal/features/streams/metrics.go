package streams

import (
	"cmp"
	"errors"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wire"
)

// Outcomes of a request, in addition to the codes of the database.
const (
	outcomeCommitted  = "committed"
	outcomeServed     = "served"
	outcomeOverloaded = "overloaded"
	outcomeFailed     = "failed"
)

// metrics counts cycles and state reads by outcome.
type metrics struct{ cycles, reads map[string]*telemetry.Counter }

func newMetrics(meter metric.Meter) *metrics {
	byOutcome := func(name, help string, own ...string) map[string]*telemetry.Counter {
		counter, all := meters.NewAtomic(meter, name, help), map[string]*telemetry.Counter{}
		for _, o := range append(own, outcomeOverloaded, outcomeFailed, StreamBadRequest, StreamNoPartition, StreamStateTooLarge) {
			all[o] = counter.With("outcome", o)
		}
		return all
	}
	return &metrics{
		cycles: byOutcome("queen.streams.cycles", "Stream cycles by outcome; a rejected one is counted under its code.",
			outcomeCommitted, StreamNoQuery, StreamAckRejected, StreamStateConflict),
		reads: byOutcome("queen.streams.state_reads", "Reads of stream state by outcome.", outcomeServed),
	}
}

func (m *metrics) cycle(resp *CycleResponse, err error) {
	cmp.Or(m.cycles[cmp.Or(outcomeOf(err), resp.Code, outcomeCommitted)], m.cycles[outcomeFailed]).Add(1)
}

func (m *metrics) read(err error) { m.reads[cmp.Or(outcomeOf(err), outcomeServed)].Add(1) }

// outcomeOf returns "" for nil.
func outcomeOf(err error) string {
	var malformed *wire.Error
	var full *wire.RejectionError
	switch {
	case err == nil:
		return ""
	case errors.As(err, &malformed):
		return StreamBadRequest
	case errors.Is(err, ErrNotOwned):
		return StreamNoPartition
	case errors.Is(err, wire.ErrStateTooLarge):
		return StreamStateTooLarge
	case errors.Is(err, limits.ErrOverloaded), errors.As(err, &full):
		return outcomeOverloaded
	}
	return outcomeFailed
}
