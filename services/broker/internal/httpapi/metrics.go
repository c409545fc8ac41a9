package httpapi

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
)

// metrics holds the request metrics. Label values are bounded, because routes are recorded as
// templates.
type metrics struct {
	duration  metric.Float64Histogram
	labels    sync.Map // labelKey to []metric.RecordOption
	active    atomic.Int64
	requests  atomic.Int64 // since the start, for GET /metrics
	messages  atomic.Int64
	stalled   atomic.Int64 // responses that a stallWatch has interrupted
	reserving atomic.Int64 // requests that wait for the memory of their response
}

type labelKey struct {
	route, method string
	class         int
}

// The upper buckets are for long polls, which last up to their timeout.
func durationBuckets() []float64 {
	return []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60}
}

func newMetrics(meter metric.Meter, bs *bodies) (*metrics, error) {
	m := &metrics{}
	var err error
	m.duration, err = meter.Float64Histogram("http.server.request.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of requests, long polls included."),
		metric.WithExplicitBucketBoundaries(durationBuckets()...))
	if err != nil {
		return nil, fmt.Errorf("create request metrics: %w", err)
	}
	active, err := meter.Int64ObservableGauge("http.server.active_requests",
		metric.WithDescription("Requests being worked on, parked long polls included."))
	if err != nil {
		return nil, fmt.Errorf("create request metrics: %w", err)
	}
	inflight, err := meter.Int64ObservableGauge("queen.http.inflight_body", metric.WithUnit("By"),
		metric.WithDescription("Bytes of request bodies being worked on."))
	if err != nil {
		return nil, fmt.Errorf("create request metrics: %w", err)
	}
	items, err := meter.Int64ObservableGauge("queen.http.inflight_items", metric.WithUnit("By"),
		metric.WithDescription("Bytes set aside for the items of those bodies and for copies of their payloads."))
	if err != nil {
		return nil, fmt.Errorf("create request metrics: %w", err)
	}
	waiting, err := meter.Int64ObservableGauge("queen.http.waiting_body",
		metric.WithDescription("Requests waiting until there is room for their body."))
	if err != nil {
		return nil, fmt.Errorf("create request metrics: %w", err)
	}
	reserving, err := meter.Int64ObservableGauge("queen.http.waiting_response",
		metric.WithDescription("Requests other than pops that wait until there is room for their response."))
	if err != nil {
		return nil, fmt.Errorf("create request metrics: %w", err)
	}
	stalled, err := meter.Int64ObservableCounter("queen.http.stalled_responses",
		metric.WithDescription("Responses that were cut off because their client stopped reading while memory was short."))
	if err != nil {
		return nil, fmt.Errorf("create request metrics: %w", err)
	}
	_, err = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(stalled, m.stalled.Load())
		o.ObserveInt64(reserving, m.reserving.Load())
		o.ObserveInt64(active, m.active.Load())
		o.ObserveInt64(inflight, bs.prefixes.Used()+bs.budget.Used())
		o.ObserveInt64(items, bs.items.Used())
		o.ObserveInt64(waiting, bs.waiting[classPush].Load()+bs.waiting[classOther].Load())
		return nil
	}, active, inflight, items, waiting, reserving, stalled)
	if err != nil {
		return nil, fmt.Errorf("create request metrics: %w", err)
	}
	return m, nil
}

// countConnections registers the gauge of connections on the fast path.
func countConnections(meter metric.Meter, fast *fastpath.Server) error {
	_, err := meter.Int64ObservableGauge("queen.http.fast_path_connections",
		metric.WithDescription("Connections that are served by the fast path."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(int64(fast.Connections()))
			return nil
		}))
	if err != nil {
		return fmt.Errorf("create connection metrics: %w", err)
	}
	return nil
}

func (m *metrics) record(ctx context.Context, route, method string, status int, took time.Duration) {
	m.duration.Record(ctx, took.Seconds(), m.label(route, method, status/100)...)
}

// label returns a cached attribute set. Building one would be the most expensive part of recording
// a request.
func (m *metrics) label(route, method string, class int) []metric.RecordOption {
	key := labelKey{route, method, class}
	if known, ok := m.labels.Load(key); ok {
		return known.([]metric.RecordOption)
	}
	made := metric.WithAttributeSet(attribute.NewSet(
		attribute.String("http.route", route),
		attribute.String("http.request.method", method),
		attribute.String("status_class", fmt.Sprintf("%dxx", class)),
	))
	known, _ := m.labels.LoadOrStore(key, []metric.RecordOption{made})
	return known.([]metric.RecordOption)
}
