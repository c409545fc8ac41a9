package pushfusion

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
)

// These are the span attributes of a flush. The spans of the requests name the partitions.
const (
	partitionsKey = attribute.Key("queen.lanes")
	messagesKey   = attribute.Key("queen.messages")
)

// startFlush starts the span in which the batches are written.
func startFlush(batches []*batch) (context.Context, trace.Span) {
	var requests dbcall.SpanSet
	for _, pb := range batches {
		for _, p := range pb.parts {
			requests.Add(p.owner.span)
		}
	}
	ctx, span := requests.Start(batches[0].ctx(), "push flush")
	if span.IsRecording() {
		messages := 0
		for _, pb := range batches {
			for _, p := range pb.parts {
				messages += len(p.Messages)
			}
		}
		span.SetAttributes(partitionsKey.Int(len(batches)), messagesKey.Int(messages))
	}
	return ctx, span
}
