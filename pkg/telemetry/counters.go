package telemetry

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// Counters are the series of one counter whose labels are known in advance, for what is
// counted with every request. The SDK looks its series up with each addition; these are
// numbers that it reads when it collects. They are safe for concurrent use.
type Counters struct {
	mu     sync.Mutex
	series []*Counter
}

// Counter is one of those series.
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

// With adds a series, whose labels no other one may have. It is shown once it has counted
// something; one without labels from the start, since what appears with its first increment
// has no rate.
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

// Add counts n, which is not negative.
func (s *Counter) Add(n int64) { s.n.Add(n) }
