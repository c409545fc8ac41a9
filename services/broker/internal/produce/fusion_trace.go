package produce

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
)

// These are the span attributes of a flush. The spans of the requests name the partitions.
const (
	partitionsKey = attribute.Key("queen.lanes")
	messagesKey   = attribute.Key("queen.messages")
)

// spansOf returns the spans of the requests in some segments.
func spansOf(bundle []*pendingSegment) *dbcall.SpanSet {
	var requests dbcall.SpanSet
	for _, seg := range bundle {
		for _, p := range seg.parts {
			requests.Add(p.owner.span)
		}
	}
	return &requests
}

// startFlush starts the span of a transaction that writes segments beside the rounds.
func startFlush(ctx context.Context, requests *dbcall.SpanSet, segments []store.PushSegment) (context.Context, trace.Span) {
	ctx, span := requests.Start(ctx, "push flush")
	if span.IsRecording() {
		messages := 0
		for i := range segments {
			messages += segments[i].Count
		}
		span.SetAttributes(partitionsKey.Int(len(segments)), messagesKey.Int(messages))
	}
	return ctx, span
}
