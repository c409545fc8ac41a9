package sdk

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/pkg/client/otelqueen"
)

func TestHandlersJoinTheTraceOfTheSender(t *testing.T) {
	t.Parallel()
	recorder := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
	tracer := otelqueen.New(otelqueen.Config{TracerProvider: provider})
	q := newConsumed(t, func(c *client.Config) { c.OnSend = tracer.OnSend })
	ctx, request := provider.Tracer("test").Start(t.Context(), "request")
	_, err := q.c.Push(ctx, client.Outgoing{Queue: q.queue, Partition: "p", Payload: 0, Headers: map[string]string{"source": "web"}})
	require.NoError(t, err)
	q.PushTogether(t, q.queue, "p", 1) // without a trace context

	seen := make(chan trace.SpanContext, 3)
	q.start(client.ConsumerConfig{Middleware: []client.Middleware{tracer.Middleware}}, func(ctx context.Context, d *client.Delivery[int], call int) error {
		seen <- trace.SpanContextFromContext(ctx)
		if call == 1 {
			return errors.New("from " + d.Headers["source"])
		}
		return nil
	})
	q.awaitCommitted(1, "p")

	spans := recorder.Ended()
	require.Len(t, spans, 4)
	created, failed, completed, untraced := spans[0], spans[1], spans[2], spans[3]
	require.Equal(t, "create "+q.queue, created.Name())
	require.Equal(t, trace.SpanKindProducer, created.SpanKind())
	require.Equal(t, request.SpanContext(), created.Parent())
	for _, span := range []sdktrace.ReadOnlySpan{failed, completed} {
		require.Equal(t, "process "+q.queue, span.Name())
		require.Equal(t, trace.SpanKindConsumer, span.SpanKind())
		require.Equal(t, created.SpanContext().WithRemote(true), span.Parent())
		require.Equal(t, span.SpanContext(), <-seen)
		require.Contains(t, span.Attributes(), attribute.String("messaging.consumer.group.name", consumerGroup))
	}
	require.Equal(t, sdktrace.Status{Code: codes.Error, Description: "from web"}, failed.Status())
	require.Contains(t, completed.Attributes(), attribute.String("messaging.queen.ack.status", "completed"))
	require.Equal(t, codes.Unset, completed.Status().Code)
	require.False(t, untraced.Parent().IsValid())
}
