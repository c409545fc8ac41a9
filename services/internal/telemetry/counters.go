package telemetry

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// Counters is a counter whose label sets are known in advance, for use on the request path. The SDK
// looks up the series on every addition, whereas these are atomic integers that it reads at
// collection time. It is safe for concurrent use.
type Counters struct {
	mu     sync.Mutex // protects series
	series []*Counter
}

// Counter is one series of a Counters.
type Counter struct {
	n      atomic.Int64
	labels attribute.Set
}

// NewCounters registers a counter that has no series yet.
func NewCounters(meter metric.Meter, name, help string) (*Counters, error) {
	c := &Counters{}
	if _, err := meter.Int64ObservableCounter(name, metric.WithDescription(help), metric.WithInt64Callback(c.observe)); err != nil {
		return c, fmt.Errorf("create the counter %s: %w", name, err)
	}
	return c, nil
}

// With adds a series, whose labels must be unique. A labelled series is exported once it is
// non-zero. A series without labels is exported from the start, because a rate misses the first
// increment of a series that appears with it.
func (c *Counters) With(labels ...attribute.KeyValue) *Counter {
	s := &Counter{labels: attribute.NewSet(labels...)}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.series = append(c.series, s)
	return s
}

func (c *Counters) observe(_ context.Context, o metric.Int64Observer) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.series {
		if n := s.n.Load(); n > 0 || s.labels.Len() == 0 {
			o.Observe(n, metric.WithAttributeSet(s.labels))
		}
	}
	return nil
}

// Add adds n, which must not be negative.
func (s *Counter) Add(n int64) { s.n.Add(n) }
