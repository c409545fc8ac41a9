package dbcall

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// The span of a shared transaction is a child of its first sampled request, so it is recorded
// whenever one of its requests is. It links to every sampled request, and each of them links back.
// If no request is sampled, no span is created and nothing is allocated.

const scope = "github.com/queenmq/queen/services/broker"

// RequestsKey is the span attribute for the number of sampled requests in a transaction. The links
// do not show this reliably, because OTEL_SPAN_LINK_COUNT_LIMIT caps them.
const RequestsKey = attribute.Key("queen.requests")

// RecordedSpan returns the span of ctx, or nil if it is not being recorded.
func RecordedSpan(ctx context.Context) trace.Span {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		return span
	}
	return nil
}

// SpanSet collects the spans of the requests that share a transaction. The zero value is empty.
type SpanSet struct {
	list  []trace.Span
	known map[trace.SpanID]struct{}
}

// Add adds a span, unless it is nil, not being recorded, or already in the set.
func (s *SpanSet) Add(span trace.Span) {
	if span == nil || !span.IsRecording() {
		return
	}
	id := span.SpanContext().SpanID()
	if _, ok := s.known[id]; ok {
		return
	}
	if s.known == nil {
		s.known = make(map[trace.SpanID]struct{})
	}
	s.known[id] = struct{}{}
	s.list = append(s.list, span)
}

// Start starts the span of the shared transaction. If the set is empty, the returned context has no
// span, because ctx may belong to an unrelated request that happens to run the transaction.
func (s *SpanSet) Start(ctx context.Context, name string) (context.Context, trace.Span) {
	if len(s.list) == 0 {
		if RecordedSpan(ctx) != nil {
			ctx = trace.ContextWithSpan(ctx, noop.Span{})
		}
		return ctx, noop.Span{}
	}
	links := make([]trace.Link, len(s.list))
	for i, span := range s.list {
		links[i] = trace.Link{SpanContext: span.SpanContext()}
	}
	first := s.list[0]
	ctx, shared := first.TracerProvider().Tracer(scope).Start(trace.ContextWithSpan(ctx, first), name,
		trace.WithLinks(links...), trace.WithAttributes(RequestsKey.Int(len(s.list))))
	for _, span := range s.list {
		span.AddLink(trace.Link{SpanContext: shared.SpanContext()})
	}
	return ctx, shared
}

// FailSpan sets the status of the span in ctx to an error, if err is not nil.
func FailSpan(ctx context.Context, err error) {
	if span := RecordedSpan(ctx); span != nil && err != nil {
		span.SetStatus(codes.Error, err.Error())
	}
}
