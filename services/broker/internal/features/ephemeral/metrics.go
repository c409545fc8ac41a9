package ephemeral

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// observe registers the metrics, which are read from the queues at each collection.
func (s *Service) observe() error {
	var errs []error
	var instruments []metric.Observable
	gauge := func(name, unit, help string) metric.Int64Observable {
		g, err := s.Meter.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(help))
		errs, instruments = append(errs, err), append(instruments, g)
		return g
	}
	counter := func(name, help string) metric.Int64Observable {
		c, err := s.Meter.Int64ObservableCounter(name, metric.WithDescription(help))
		errs, instruments = append(errs, err), append(instruments, c)
		return c
	}
	var (
		used      = gauge("queen.ephemeral.bytes", "By", "Memory of ephemeral queues, with overhead and without retained messages.")
		retained  = gauge("queen.ephemeral.retained_bytes", "By", "Memory of acknowledged messages that are kept for new groups while there is room.")
		limit     = gauge("queen.ephemeral.limit_bytes", "By", "The value of QUEEN_EPHEMERAL_MAX_BYTES.")
		queues    = gauge("queen.ephemeral.queues", "", "Ephemeral queues on this broker: all declared ones, and the implicit ones that it owns.")
		messages  = counter("queen.ephemeral.messages", "Messages of the ephemeral queues that this broker owns, by verb.")
		dropped   = counter("queen.ephemeral.dropped", "Messages that ephemeral queues dropped, by cause.")
		forwarded = counter("queen.ephemeral.forwarded", "Requests sent on to the broker that owns their ephemeral queue.")
		wipes     = counter("queen.ephemeral.wipes", "Ephemeral queues that were emptied because they moved to another broker.")
	)
	label := func(key, value string) metric.ObserveOption {
		return metric.WithAttributes(attribute.String(key, value))
	}
	_, err := s.Meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		stats := s.queues.Stats()
		o.ObserveInt64(used, stats.Bytes)
		o.ObserveInt64(retained, stats.RetainedBytes)
		o.ObserveInt64(limit, s.cfg.MaxBytes)
		o.ObserveInt64(queues, int64(stats.Queues))
		o.ObserveInt64(messages, stats.Pushed, label("verb", "push"))
		o.ObserveInt64(messages, stats.Popped, label("verb", "pop"))
		o.ObserveInt64(messages, stats.Acked, label("verb", "ack"))
		o.ObserveInt64(dropped, stats.Drops.Bounds, label("cause", "bounds"))
		o.ObserveInt64(dropped, stats.Drops.TTL, label("cause", "ttl"))
		o.ObserveInt64(dropped, stats.Drops.Retry, label("cause", "retry"))
		o.ObserveInt64(forwarded, s.forwarded.Load())
		o.ObserveInt64(wipes, stats.Wipes)
		return nil
	}, instruments...)
	return errors.Join(append(errs, err)...)
}
