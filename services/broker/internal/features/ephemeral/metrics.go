package ephemeral

import (
	"context"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
)

// observe registers the metrics, which are read from the queues at each collection.
func (s *Service) observe(meter metric.Meter) {
	g := meters.NewGroup(meter)
	used := g.Int("queen.ephemeral.bytes", "By", "Memory of ephemeral queues, with overhead and without retained messages.")
	retained := g.Int("queen.ephemeral.retained_bytes", "By", "Memory of acknowledged messages that are kept for new groups while there is room.")
	limit := g.Int("queen.ephemeral.limit_bytes", "By", "The value of QUEEN_EPHEMERAL_MAX_BYTES.")
	queues := g.Int("queen.ephemeral.queues", "", "Ephemeral queues on this broker: all declared ones, and the implicit ones that it owns.")
	messages := g.Total("queen.ephemeral.messages", "", "Messages of the ephemeral queues that this broker owns, by verb.")
	dropped := g.Total("queen.ephemeral.dropped", "", "Messages that ephemeral queues dropped, by cause.")
	forwarded := g.Total("queen.ephemeral.forwarded", "", "Requests sent on to the broker that owns their ephemeral queue.")
	wipes := g.Total("queen.ephemeral.wipes", "", "Ephemeral queues that were emptied because they moved to another broker.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		stats := s.queues.Stats()
		o.Int(used, stats.Bytes)
		o.Int(retained, stats.RetainedBytes)
		o.Int(limit, s.cfg.MaxBytes)
		o.Int(queues, int64(stats.Queues))
		o.Int(messages, stats.Pushed, "verb", "push")
		o.Int(messages, stats.Popped, "verb", "pop")
		o.Int(messages, stats.Acked, "verb", "ack")
		o.Int(dropped, stats.Drops.Bounds, "cause", "bounds")
		o.Int(dropped, stats.Drops.TTL, "cause", "ttl")
		o.Int(dropped, stats.Drops.Retry, "cause", "retry")
		o.Int(forwarded, s.forwarded.Load())
		o.Int(wipes, stats.Wipes)
	})
}
