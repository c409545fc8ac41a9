package kv

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wire"
)

// The kinds of operations.
const (
	get = iota
	getMany
	getPrefix
	put
	putIfAbsent
	remove
	incr
	unknown
	operations
)

// kinds counts the operations of a call by kind.
type kinds [operations]int

// The outcomes of a call, which apply to each of its operations.
const (
	applied  = iota // committed, even if a conditional write had no effect
	lost            // a required write was not applied
	rejected        // the request was invalid
	broken          // the database failed
	outcomes
)

func outcomeOf(a Outcome, err error) int {
	var r *wire.RejectionError
	switch {
	case a.Lost != nil:
		return lost
	case err == nil:
		return applied
	case errors.As(err, &r) && !failed(r):
		return rejected
	}
	return broken
}

// metrics counts the operations on keys and their bytes.
type metrics struct {
	standalone                   [operations][outcomes]meters.Counter
	inTransaction, read, written meters.Counter
	duration                     [outcomes]meters.Histogram[float64]
	millis                       *telemetry.Quantiles
}

func newMetrics(meter metric.Meter, s *shed, coalesced func() int64) *metrics {
	ops := meters.NewCounter(meter, "queen.kv.ops", "", "Key operations that reached the database, by path (standalone or transaction), kind and outcome of their call.")
	moved := meters.NewCounter(meter, "queen.kv.bytes", "", "Bytes of standalone key operations (in) and of their results (out).")
	duration := meters.NewSeconds(meter, "queen.kv.duration", "Duration of database calls for keys, including the wait for a connection.",
		.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10)
	m := &metrics{
		inTransaction: ops.With("path", "transaction", "op", "any", "outcome", "ok").FromZero(),
		read:          moved.With("direction", "out").FromZero(), written: moved.With("direction", "in").FromZero(),
		millis: telemetry.NewQuantiles(),
	}
	for o, outcome := range [outcomes]string{"ok", "precondition", "refused", "failed"} {
		m.duration[o] = duration.With("outcome", outcome)
		for k, kind := range operationNames {
			m.standalone[k][o] = ops.With("path", "standalone", "op", kind, "outcome", outcome).FromZero()
		}
	}
	meters.Flag(meter, "queen.kv.writes_paused", "1 while writes are rejected because the connection pool is exhausted.", s.on)
	meters.Total(meter, "queen.kv.singleflight_coalesced", "", "Single-key operations that shared a database call with an earlier one.", coalesced)
	meters.Gauges(meter, "queen.kv.op_duration", "ms", "Median and 99th percentile of the duration of database calls for keys over the last minutes.",
		func(observe func(float64, ...string)) {
			m.millis.Each(func(quantile string, value float64) { observe(value, "quantile", quantile) })
		})
	return m
}

var operationNames = [operations]string{"get", "getMany", "getPrefix", "put", "putIfAbsent", "delete", "incr", "unknown"}

// moved counts the bytes of a request's operations and of its results.
func (m *metrics) moved(in, out int) {
	m.written.Add(context.Background(), int64(in))
	m.read.Add(context.Background(), int64(out))
}

func (m *metrics) done(ks kinds, outcome int, took time.Duration) {
	ctx := context.Background()
	for k, n := range ks {
		if n > 0 {
			m.standalone[k][outcome].Add(ctx, int64(n))
		}
	}
	m.duration[outcome].Record(ctx, took.Seconds())
	m.millis.Observe(float64(took) / float64(time.Millisecond))
}
