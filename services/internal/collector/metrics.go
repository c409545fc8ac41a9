package collector

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// instruments are the collector's own metrics.
type instruments struct {
	flushes         metric.Int64Counter
	written, failed []metric.AddOption
}

func newInstruments(meter metric.Meter, c *Counters) (*instruments, error) {
	m := &instruments{written: outcome("written"), failed: outcome("failed")}
	var errs [2]error
	m.flushes, errs[0] = meter.Int64Counter("queen.collector.flushes",
		metric.WithDescription("Attempts to flush this process's statistics, by outcome."))
	if errs[0] == nil { // export both series from the start
		m.flushes.Add(context.Background(), 0, m.written...)
		m.flushes.Add(context.Background(), 0, m.failed...)
	}
	_, errs[1] = meter.Int64ObservableCounter("queen.collector.unattributed",
		metric.WithDescription("Counts not attributed to their queue because too many queues were in use at once."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(c.dropped.Load())
			return nil
		}))
	return m, errors.Join(append(errs[:], observe(meter))...)
}

// observe registers gauges for the state of the process.
func observe(meter metric.Meter) error {
	_, err1 := meter.Int64ObservableGauge("queen.process.resident_memory", metric.WithUnit("By"),
		metric.WithDescription("Resident memory of the process."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(ResidentBytes())
			return nil
		}))
	var lag loopLag
	_, err2 := meter.Float64ObservableGauge("queen.event_loop_lag_avg", metric.WithUnit("ms"),
		metric.WithDescription("Mean time that runnable goroutines waited for a processor, over the last window."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			o.Observe(lag.read(time.Now()))
			return nil
		}))
	return errors.Join(err1, err2)
}

// observeTotals registers counters for the requests and messages of the process since it started.
func observeTotals(meter metric.Meter, c *Counters) error {
	counters := []struct {
		name, help string
		value      func(*Counts) int64
	}{
		{"queen.process.push_requests", "Push requests handled by this process.", func(n *Counts) int64 { return n.PushRequests }},
		{"queen.process.push_messages", "Messages stored by this process.", func(n *Counts) int64 { return n.PushMessages }},
		{"queen.process.pop_requests", "Pop requests handled by this process.", func(n *Counts) int64 { return n.PopRequests }},
		{"queen.process.pop_messages", "Messages delivered by this process.", func(n *Counts) int64 { return n.PopMessages }},
		{"queen.process.ack_requests", "Requests with acks handled by this process.", func(n *Counts) int64 { return n.AckRequests }},
		{"queen.process.ack_messages", "Acks of this process that had an effect.", func(n *Counts) int64 { return n.AckSuccess }},
	}
	all := make([]metric.Observable, len(counters))
	observers := make([]metric.Int64ObservableCounter, len(counters))
	for i, k := range counters {
		made, err := meter.Int64ObservableCounter(k.name, metric.WithDescription(k.help))
		if err != nil {
			return err
		}
		all[i], observers[i] = made, made
	}
	_, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		totals := c.Totals()
		for i, k := range counters {
			o.ObserveInt64(observers[i], k.value(&totals))
		}
		return nil
	}, all...)
	return err
}

// lagWindow is the period over which scheduling latency is averaged.
const lagWindow = 10 * time.Second

// loopLag is the mean scheduling latency over the last complete window.
type loopLag struct {
	mu      sync.Mutex // protects sampler and mean
	sampler process
	mean    float64 // milliseconds
}

func (l *loopLag) read(now time.Time) float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.sampler.at) < lagWindow {
		return l.mean
	}
	l.sampler.at, l.mean = now, 0
	if mean, _ := l.sampler.schedule(); mean != nil {
		l.mean = *mean
	}
	return l.mean
}

func outcome(name string) []metric.AddOption {
	return []metric.AddOption{metric.WithAttributeSet(attribute.NewSet(attribute.String("outcome", name)))}
}

func (m *instruments) flushed(ctx context.Context, err error) {
	if err != nil {
		m.flushes.Add(ctx, 1, m.failed...)
		return
	}
	m.flushes.Add(ctx, 1, m.written...)
}
