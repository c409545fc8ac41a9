package httpapi

import (
	"context"
	"net"
	"net/http"

	"github.com/labstack/echo/v4"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
)

const traceScope = "github.com/queenmq/queen/services/broker/internal/httpapi"

// traced creates a span for every request except probes and scrapes. Its parent is taken from the
// traceparent header.
//
// Attributes are built only after the sampler has accepted the span. otelecho builds them first,
// which adds a noticeable cost to requests that are not sampled.
func (a *API) traced(next echo.HandlerFunc) echo.HandlerFunc {
	tracer := a.deps.Tracers.Tracer(traceScope)
	start := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindServer)}
	return func(c echo.Context) error {
		if isProbe(c.Path()) {
			return next(c)
		}
		r := c.Request()
		ctx := a.deps.Propagator.Extract(r.Context(), propagation.HeaderCarrier(r.Header))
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

// describePush adds the number of messages to the request's span, and the queue and partition if
// all items share them.
func describePush(ctx context.Context, items []wire.PushItem) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() || len(items) == 0 {
		return
	}
	span.SetAttributes(semconv.MessagingOperationTypeSend, semconv.MessagingBatchMessageCount(len(items)))
	queue, samePartition := true, true
	for i := range items {
		queue = queue && items[i].Queue == items[0].Queue
		samePartition = samePartition && queue && items[i].Partition == items[0].Partition
	}
	if queue {
		span.SetAttributes(semconv.MessagingDestinationName(items[0].Queue))
	}
	if samePartition {
		span.SetAttributes(partition(items[0].Partition))
	}
}

// partition returns the span attribute for a partition name.
func partition(name string) attribute.KeyValue {
	return semconv.MessagingDestinationPartitionID(name)
}

// describePop adds the group, queue and partition of a pop to the request's span.
func describePop(ctx context.Context, req *pop.Request) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(semconv.MessagingOperationTypeReceive, semconv.MessagingConsumerGroupName(req.Query.Group))
	if req.Queue != "" {
		span.SetAttributes(semconv.MessagingDestinationName(req.Queue))
	}
	if req.Partition != "" {
		span.SetAttributes(partition(req.Partition))
	}
}

// describeAck adds the number of acks and their group to the request's span.
func describeAck(ctx context.Context, req *wire.AckRequest) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() || len(req.Items) == 0 {
		return
	}
	span.SetAttributes(semconv.MessagingOperationTypeSettle, semconv.MessagingBatchMessageCount(len(req.Items)),
		semconv.MessagingConsumerGroupName(req.Items[0].Group))
}
