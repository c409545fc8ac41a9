package dedup

import (
	"context"

	"go.opentelemetry.io/otel/metric"
)

type metrics struct {
	suspects, hydrations, catchUps, scans, suppressed, failures metric.Int64Counter
}

func newMetrics(meter metric.Meter, b *budget) (*metrics, error) {
	m := &metrics{}
	for _, c := range []struct {
		to         *metric.Int64Counter
		name, text string
	}{
		{&m.suspects, "queen.dedup.suspects", "Sidecar rows passed to SQL because they may hold a pushed id."},
		{&m.hydrations, "queen.dedup.hydrations", "Partitions whose dedup window started loading."},
		{&m.catchUps, "queen.dedup.catch_ups", "Reads of other brokers' writes to a cached partition."},
		{&m.scans, "queen.dedup.scans", "Lookups that read a dedup window without caching it."},
		{&m.suppressed, "queen.dedup.suppressed", "Times that a partition did not fit the budget."},
		{&m.failures, "queen.dedup.failures", "Reads that failed or took too long."},
	} {
		var err error
		if *c.to, err = meter.Int64Counter(c.name, metric.WithDescription(c.text)); err != nil {
			return nil, err
		}
	}
	bytes, err := meter.Int64ObservableGauge("queen.dedup.bytes", metric.WithDescription("Memory of the dedup cache."), metric.WithUnit("By"))
	if err != nil {
		return nil, err
	}
	partitions, err := meter.Int64ObservableGauge("queen.dedup.lanes", metric.WithDescription("Partitions in the dedup cache."))
	if err != nil {
		return nil, err
	}
	evicted, err := meter.Int64ObservableCounter("queen.dedup.evicted", metric.WithDescription("Partitions evicted from the dedup cache."))
	if err != nil {
		return nil, err
	}
	_, err = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(bytes, b.used.Load())
		o.ObserveInt64(partitions, b.partitions())
		o.ObserveInt64(evicted, b.evicted.Load())
		return nil
	}, bytes, partitions, evicted)
	return m, err
}
