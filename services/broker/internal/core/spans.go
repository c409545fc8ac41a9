package core

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/internal/wire"
)

// Traffic is what the span of a request says about its messages. Zero values are left out.
type Traffic struct {
	Queue, Partition, Group string
	Messages                int
}

// Describe adds t to the request's span.
func Describe(ctx context.Context, t Traffic) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	for _, a := range []attribute.KeyValue{
		semconv.MessagingDestinationName(t.Queue), semconv.MessagingDestinationPartitionID(wire.UserName(t.Partition)), semconv.MessagingConsumerGroupName(t.Group),
	} {
		if a.Value.AsString() != "" {
			span.SetAttributes(a)
		}
	}
	if t.Messages > 0 {
		span.SetAttributes(semconv.MessagingBatchMessageCount(t.Messages))
	}
}

// DescribeEach adds the sum of the items' messages to the request's span, and the names that all items share.
func DescribeEach[T any](ctx context.Context, items []T, of func(*T) Traffic) {
	if len(items) == 0 || !trace.SpanFromContext(ctx).IsRecording() {
		return
	}
	all := of(&items[0])
	for i := 1; i < len(items); i++ {
		t := of(&items[i])
		if all.Messages += t.Messages; t.Queue != all.Queue {
			all.Queue, all.Partition = "", ""
		}
		if t.Partition != all.Partition {
			all.Partition = ""
		}
		if t.Group != all.Group {
			all.Group = ""
		}
	}
	Describe(ctx, all)
}
