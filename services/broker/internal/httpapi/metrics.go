package httpapi

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// metrics holds the request metrics. Label values are bounded, because routes are recorded as
// templates.
type metrics struct {
	duration  metric.Float64Histogram
	labels    sync.Map // labelKey to []metric.RecordOption
	active    atomic.Int64
	requests  atomic.Int64
	suspended atomic.Int64 // requests of suspended tenants
}

type labelKey struct {
	route, method string
	class         int
}

// The upper buckets are for long polls, which last up to their timeout.
func durationBuckets() []float64 {
	return []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60}
}

func newMetrics(meter metric.Meter, limits *limits.Memory, server *listener.Server) (m *metrics, err error) {
	m = &metrics{}
	m.duration, err = meter.Float64Histogram("http.server.request.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of requests, long polls included."),
		metric.WithExplicitBucketBoundaries(durationBuckets()...))
	check := func(_ any, failed error) { err = errors.Join(err, failed) }
	from := func(value func() int64) metric.Int64ObservableOption {
		return metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(value())
			return nil
		})
	}
	check(meter.Int64ObservableGauge("http.server.active_requests", from(m.active.Load),
		metric.WithDescription("Requests being worked on, parked long polls included.")))
	check(meter.Int64ObservableGauge("queen.http.inflight_body", metric.WithUnit("By"),
		from(func() int64 { return limits.Prefixes.Used() + limits.Bodies.Used() }),
		metric.WithDescription("Bytes of request bodies being worked on.")))
	check(meter.Int64ObservableGauge("queen.http.inflight_items", metric.WithUnit("By"), from(limits.Items.Used),
		metric.WithDescription("Bytes set aside for the items of those bodies and for copies of their payloads.")))
	check(meter.Int64ObservableGauge("queen.http.waiting_body", from(limits.WaitingRequests),
		metric.WithDescription("Requests waiting until there is room for their body.")))
	check(meter.Int64ObservableGauge("queen.http.waiting_response", from(limits.WaitingResponses),
		metric.WithDescription("Requests other than pops that wait until there is room for their response.")))
	check(meter.Int64ObservableCounter("queen.http.stalled_responses", from(server.Stalled),
		metric.WithDescription("Responses that were cut off because their client stopped reading while memory was short.")))
	check(meter.Int64ObservableGauge("queen.http.fast_path_connections", from(server.FastConnections),
		metric.WithDescription("Connections that are served by the fast path.")))
	check(meter.Int64ObservableCounter("queen.tenant.rejections", from(m.suspended.Load),
		metric.WithDescription("Requests that got 503 because their tenant is suspended.")))
	return m, err
}

// Requests returns the number of requests since the start.
func (a *API) Requests() int64 { return a.metrics.requests.Load() }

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
