package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/labstack/echo/v4"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
)

const (
	unmatched   = "unmatched"
	otherMethod = "other"
)

// observe is the middleware around every request. It runs the guard, turns errors and panics into
// responses, and records the request metrics.
func (a *API) observe(next echo.HandlerFunc) echo.HandlerFunc {
	return func(routed echo.Context) error {
		c := &Exchange{Context: routed, Call: a.Gate.Begin(nil), api: a}
		c.Call.Parsed = true
		defer c.end()
		began := time.Now()
		a.metrics.active.Add(1)
		a.metrics.requests.Add(1)
		left := int64(1)
		defer func() { a.metrics.active.Add(-left) }()
		err := a.recovering(c, a.routeOf(c), next)
		if errors.Is(err, ErrParked) {
			left = 0 // parkedPop records the metrics
			return nil
		}
		if err != nil {
			c.size = limits.Ordinary // no engine has charged the text of an error
			c.fail(c.inRouteFormat(err))
		}
		a.account(c.Ctx(), c.Path(), c.Request().Method, c.Response().Status, time.Since(began))
		return nil
	}
}

// recovering runs the guard and the handler and recovers from a panic, so that only the request fails.
func (a *API) recovering(c *Exchange, route *Route, next echo.HandlerFunc) (err error) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if cause, ok := p.(error); ok && errors.Is(cause, http.ErrAbortHandler) {
			panic(p)
		}
		a.Log.ErrorContext(c.Ctx(), "request handler panicked", slog.String(logging.KeyMethod, c.Request().Method),
			slog.String(logging.KeyRoute, c.Path()), slog.Any(logging.KeyPanic, p), slog.String(logging.KeyStack, string(debug.Stack())))
		if c.Response().Committed {
			panic(http.ErrAbortHandler) // a partial response must not look complete
		}
		err = fmt.Errorf("%w: %v", errPanic, p)
	}()
	if err := a.guard(c, route); err != nil {
		return err
	}
	return c.serve(route, next)
}

func (a *API) account(ctx context.Context, route, method string, status int, took time.Duration) {
	if route == "" {
		route = unmatched
	}
	method = knownMethod(method)
	a.metrics.record(ctx, route, method, status, took)
	if a.Log.Enabled(ctx, slog.LevelDebug) {
		a.Log.DebugContext(ctx, "request", slog.String(logging.KeyMethod, method), slog.String(logging.KeyRoute, route),
			slog.Int(logging.KeyStatus, status), slog.Duration(logging.KeyElapsed, took))
	}
}

// knownMethod maps unknown methods to one value, so that clients cannot create label values.
func knownMethod(method string) string {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions:
		return method
	}
	return otherMethod
}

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
	outside   atomic.Int64 // requests outside the queues of their tokens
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
			"Requests that got the header Queen-Warning, mostly for an unknown field, parameter or word."),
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
	meters.Total(meter, "queen.http.queue_rejections", "", "Requests that got 403 because their token is limited to other queues.", m.outside.Load)
	return m
}

// Pushed returns the number of messages that pushes have stored or spooled since the start.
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

const traceScope = "github.com/queenmq/queen/services/broker/internal/httpapi"

// traced creates a span for every request except probes and scrapes. Its parent is taken from the
// traceparent header.
//
// Attributes are built only after the sampler has accepted the span. otelecho builds them first,
// which adds a noticeable cost to requests that are not sampled.
func (a *API) traced(next echo.HandlerFunc) echo.HandlerFunc {
	tracer := a.Tracers.Tracer(traceScope)
	start := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindServer)}
	return func(c echo.Context) error {
		if isProbe(c.Path()) {
			return next(c)
		}
		r := c.Request()
		ctx := a.Propagator.Extract(r.Context(), propagation.HeaderCarrier(r.Header))
		ctx, span := tracer.Start(ctx, "request", start...)
		if !span.IsRecording() {
			return next(c) // the unsampled span is not added to the context
		}
		c.SetRequest(r.WithContext(ctx))
		defer span.End()
		nameRequest(span, c)
		messaging := nameOperation(span, c)
		err := next(c)
		status := c.Response().Status
		span.SetAttributes(semconv.HTTPResponseStatusCode(status))
		if status >= http.StatusInternalServerError || messaging && status >= http.StatusBadRequest {
			span.SetAttributes(semconv.ErrorTypeKey.String(strconv.Itoa(status)))
		}
		if status >= http.StatusInternalServerError {
			span.SetStatus(codes.Error, http.StatusText(status))
		}
		return err
	}
}

// isProbe reports whether a route is polled by monitoring, whose requests are not worth tracing.
func isProbe(route string) bool {
	return route == "/health" || route == "/metrics" || route == "/metrics/prometheus"
}

func nameRequest(span trace.Span, c echo.Context) {
	r, route := c.Request(), c.Path()
	method := knownMethod(r.Method)
	if route == "" {
		route = unmatched
	}
	span.SetName(method + " " + route)
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	peer, _, _ := net.SplitHostPort(r.RemoteAddr)
	span.SetAttributes(semconv.HTTPRequestMethodKey.String(method), semconv.HTTPRoute(route),
		semconv.URLScheme(scheme), semconv.URLPath(r.URL.Path), semconv.NetworkPeerAddress(peer))
}

// messagingOperations names the routes that move messages, by the start of their paths.
var messagingOperations = []struct {
	path, name string
	kind       attribute.KeyValue
}{
	{"/api/v1/push", "push", semconv.MessagingOperationTypeSend},
	{"/api/v1/pop", "pop", semconv.MessagingOperationTypeReceive},
	{"/api/v1/ack", "ack", semconv.MessagingOperationTypeSettle},
	{"/api/v1/fetch", "fetch", semconv.MessagingOperationTypeReceive},
	{"/api/v1/transaction", "transaction", semconv.MessagingOperationTypeSend},
	{"/api/v1/ephemeral/push", "push", semconv.MessagingOperationTypeSend},
	{"/api/v1/ephemeral/pop", "pop", semconv.MessagingOperationTypeReceive},
	{"/api/v1/ephemeral/ack", "ack", semconv.MessagingOperationTypeSettle},
}

// nameOperation adds what the messaging conventions require of every operation, and reports whether the route is one.
// The handlers add the queue and the number of messages.
func nameOperation(span trace.Span, c echo.Context) bool {
	for _, op := range messagingOperations {
		if strings.HasPrefix(c.Path(), op.path) {
			span.SetAttributes(semconv.MessagingSystemKey.String("queen"), semconv.MessagingOperationName(op.name), op.kind, ServerAddress(c.Request()))
			return true
		}
	}
	return false
}

// ServerAddress returns the span attribute for the host that a client has called.
func ServerAddress(r *http.Request) attribute.KeyValue {
	return semconv.ServerAddress((&url.URL{Host: r.Host}).Hostname())
}
