package httpapi

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/meters"
)

// metrics holds the request metrics. Label values are bounded, because routes are recorded as
// templates.
type metrics struct {
	duration  meters.Histogram[float64]
	series    sync.Map // labelKey to a series of duration, because building one costs more than recording
	warnings  meters.Counter
	active    atomic.Int64
	requests  atomic.Int64
	pushed    atomic.Int64 // messages
	suspended atomic.Int64 // requests of suspended tenants
}

type labelKey struct {
	route, method string
	class         int
}

func newMetrics(meter metric.Meter, memory *limits.Memory, server *listener.Server) *metrics {
	m := &metrics{
		// The upper buckets are for long polls, which last up to their timeout.
		duration: meters.NewSeconds(meter, "http.server.request.duration", "Duration of requests, long polls included.",
			.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60),
		warnings: meters.NewCounter(meter, "queen.http.request_warnings", "",
			"Requests that got the header "+wire.HeaderWarning+", mostly for an unknown member, parameter or word."),
	}
	bodies := func() int64 { return memory.Prefixes.Used() + memory.Bodies.Used() }
	meters.Gauge(meter, "http.server.active_requests", "", "Requests being worked on, parked long polls included.", m.active.Load)
	meters.Gauge(meter, "queen.http.inflight_body", "By", "Bytes of request bodies being worked on.", bodies)
	meters.Gauge(meter, "queen.http.inflight_items", "By", "Bytes set aside for the items of those bodies and for copies of their payloads.", memory.Items.Used)
	meters.Gauge(meter, "queen.http.waiting_body", "", "Requests waiting until there is room for their body.", memory.WaitingRequests)
	meters.Gauge(meter, "queen.http.waiting_response", "", "Requests other than pops that wait until there is room for their response.", memory.WaitingResponses)
	meters.Total(meter, "queen.http.stalled_responses", "", "Responses that were cut off because their client stopped reading while memory was short.", server.Stalled)
	meters.Gauge(meter, "queen.http.fast_path_connections", "", "Connections that are served by the fast path.", server.FastConnections)
	meters.Total(meter, "queen.tenant.rejections", "", "Requests that got 503 because their tenant is suspended.", m.suspended.Load)
	return m
}

// Pushed returns the number of messages in successful pushes since the start.
func (a *API) Pushed() int64 { return a.metrics.pushed.Load() }

// Requests returns the number of requests since the start.
func (a *API) Requests() int64 { return a.metrics.requests.Load() }

func (m *metrics) record(ctx context.Context, route, method string, status int, took time.Duration) {
	key := labelKey{route, method, status / 100}
	series, ok := m.series.Load(key)
	if !ok {
		series, _ = m.series.LoadOrStore(key, m.duration.With("http.route", route, "http.request.method", method, "status_class", fmt.Sprintf("%dxx", key.class)))
	}
	series.(meters.Histogram[float64]).Record(ctx, took.Seconds())
}
