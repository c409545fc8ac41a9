package messages

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/deliver"
)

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
func describePop(ctx context.Context, req *deliver.Request) {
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
