package httpapi

import (
	"net"
	"net/http"

	"github.com/labstack/echo/v4"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"
)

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
		err := next(c)
		status := c.Response().Status
		span.SetAttributes(semconv.HTTPResponseStatusCode(status))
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
