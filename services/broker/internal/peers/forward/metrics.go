package forward

import (
	"context"
	"errors"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
)

// Reason says why a broker serves a call itself. The values are metric labels and part of the protocol.
type Reason string

// The reasons.
const (
	Preferred    Reason = "preferred"    // it is the preferred broker
	Off          Reason = "off"          // forwarding is off
	Large        Reason = "large"        // the call is worth a transaction of its own
	Ineligible   Reason = "ineligible"   // this kind of pop is never forwarded
	Incompatible Reason = "incompatible" // the peer is older or is configured differently
	Unavailable  Reason = "unavailable"  // the peer is silent, unready or without its database
	Overloaded   Reason = "overloaded"   // the peer has reached a limit
	Failed       Reason = "failed"       // the forwarded call failed, or its response was lost
)

// Error implements error.
func (r Reason) Error() string { return "the preferred broker is " + string(r) }

// ReasonOf returns the reason to count for the error of a call.
func ReasonOf(err error) Reason {
	if r, ok := errors.AsType[Reason](err); ok {
		return r
	}
	return Failed
}

// Call is a kind of call.
type Call int

// The kinds of calls.
const (
	PushCall Call = iota
	ClaimCall
	calls
)

// Totals counts the calls since the broker started.
type Totals struct {
	Forwarded, Local int64 // those of its own clients
	Received         int64 // those that it served for peers
}

type metrics struct {
	forwarded, received [calls]*telemetry.Counter
	local               [calls]map[Reason]*telemetry.Counter
	total               struct{ forwarded, local, received atomic.Int64 }
}

func newMetrics(meter metric.Meter, links func() int) (*metrics, error) {
	own, err1 := telemetry.NewCounters(meter, "queen.forwarding.calls", "Pushes and claims of this broker's clients, by where they were served and why.")
	received, err2 := telemetry.NewCounters(meter, "queen.forwarding.received", "Pushes and claims that this broker served for other brokers.")
	_, err3 := meter.Int64ObservableGauge("queen.forwarding.peers", metric.WithDescription("Brokers to which this one can forward."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(int64(links()))
			return nil
		}))
	m := &metrics{}
	for c, name := range [calls]string{"push", "claim"} {
		call := attribute.String("call", name)
		counter := func(outcome string, r Reason) *telemetry.Counter {
			return own.With(call, attribute.String("outcome", outcome), attribute.String("reason", string(r)))
		}
		m.forwarded[c], m.received[c], m.local[c] = counter("forwarded", Preferred), received.With(call), map[Reason]*telemetry.Counter{}
		for _, r := range []Reason{Preferred, Off, Large, Ineligible, Incompatible, Unavailable, Overloaded, Failed} {
			m.local[c][r] = counter("local", r)
		}
	}
	return m, errors.Join(err1, err2, err3)
}

// CountForwarded counts a call that the preferred broker has served.
func (f *Forwarder) CountForwarded(c Call) {
	f.metrics.forwarded[c].Add(1)
	f.metrics.total.forwarded.Add(1)
}

// CountLocal counts a call that this broker serves itself.
func (f *Forwarder) CountLocal(c Call, r Reason) {
	if f == nil {
		return
	}
	counter, known := f.metrics.local[c][r]
	if !known { // the reason of a later release
		counter = f.metrics.local[c][Unavailable]
	}
	counter.Add(1)
	f.metrics.total.local.Add(1)
}

func (m *metrics) countReceived(c Call) {
	m.received[c].Add(1)
	m.total.received.Add(1)
}

// Totals returns the counts of all kinds of calls together.
func (f *Forwarder) Totals() Totals {
	t := &f.metrics.total
	return Totals{Forwarded: t.forwarded.Load(), Local: t.local.Load(), Received: t.received.Load()}
}
