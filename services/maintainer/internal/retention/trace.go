package retention

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"
)

const traceScope = "github.com/queenmq/queen/services/maintainer/internal/retention"

// These are the span attributes of phases and steps.
const (
	queueKey      = semconv.MessagingDestinationNameKey
	partitionsKey = attribute.Key("queen.lanes")
	segmentsKey   = attribute.Key("queen.segments")
	messagesKey   = attribute.Key("queen.messages")
	rowsKey       = attribute.Key("queen.rows")
	heldKey       = attribute.Key("queen.lanes.held")
	partitionKey  = attribute.Key("queen.partition_id")
)

// endPhase records the results of a phase on its span and ends the span.
func endPhase(span trace.Span, p Phase, err error) {
	defer span.End()
	span.SetAttributes(partitionsKey.Int64(p.Partitions), segmentsKey.Int64(p.Segments), messagesKey.Int64(p.Messages), rowsKey.Int64(p.Rows), heldKey.Int64(p.Held))
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
	}
}

// traceStep starts the span of a step, if the phase's span is being recorded. on says which
// partitions it works on. The caller passes the step's result to end.
func traceStep(ctx context.Context, name string, on ...attribute.KeyValue) (_ context.Context, end func(rows int64, err error)) {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return ctx, func(int64, error) {}
	}
	ctx, span := parent.TracerProvider().Tracer(traceScope).Start(ctx, name, trace.WithAttributes(on...))
	return ctx, func(rows int64, err error) {
		defer span.End()
		span.SetAttributes(rowsKey.Int64(rows))
		if err != nil {
			span.SetStatus(codes.Error, err.Error())
		}
	}
}
