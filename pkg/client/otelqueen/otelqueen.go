// Package otelqueen traces messages with OpenTelemetry. The trace context travels in the headers of a
// message, so the span of a handler joins the trace of the sender.
package otelqueen

import (
	"cmp"
	"context"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/pkg/client"
)

const scope = "github.com/queenmq/queen/pkg/client/otelqueen"

// Config configures a [Tracer]. The zero value works.
type Config struct {
	// TracerProvider defaults to the global one.
	TracerProvider trace.TracerProvider
	// Propagator writes and reads the headers. The default is W3C trace context and baggage, and not
	// the global propagator, which carries nothing unless the program has set it.
	Propagator propagation.TextMapPropagator
}

// Tracer creates the spans of producers and consumers.
type Tracer struct {
	tracer     trace.Tracer
	propagator propagation.TextMapPropagator
}

// New returns a tracer.
func New(config Config) *Tracer {
	if config.TracerProvider == nil {
		config.TracerProvider = otel.GetTracerProvider()
	}
	if config.Propagator == nil {
		config.Propagator = propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})
	}
	return &Tracer{tracer: config.TracerProvider.Tracer(scope), propagator: config.Propagator}
}

// OnSend is a [client.Config.OnSend]. It records a producer span and puts its context into the
// message's headers. The span marks the creation of the message and does not last until its delivery,
// because one request carries the messages of many traces.
//
// If ctx has no span, a context that is already in the headers becomes the parent, so that a
// forwarded message stays in its trace.
func (t *Tracer) OnSend(ctx context.Context, m *client.Outgoing) error {
	headers := propagation.MapCarrier(m.Headers)
	if !trace.SpanContextFromContext(ctx).IsValid() {
		ctx = t.propagator.Extract(ctx, headers)
	}
	ctx, span := t.tracer.Start(ctx, "create "+m.Queue, trace.WithSpanKind(trace.SpanKindProducer),
		describe("create", m.Queue, m.Partition, m.TransactionID))
	defer span.End()
	// A header that is not overwritten, such as tracestate, would describe another trace.
	for _, name := range t.propagator.Fields() {
		delete(headers, name)
	}
	t.propagator.Inject(ctx, headers)
	return nil
}

// Middleware is a [client.Middleware]. It runs the handler in a consumer span, whose parent is the
// message's producer span. The attribute messaging.queen.ack.status has the outcome.
func (t *Tracer) Middleware(next client.MessageHandler) client.MessageHandler {
	return func(ctx context.Context, m *client.Message) error {
		// A span around Consumer.Run must not become the parent of every message without a context.
		ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{})
		ctx = t.propagator.Extract(ctx, propagation.MapCarrier(m.Headers))
		ctx, span := t.tracer.Start(ctx, "process "+cmp.Or(m.Queue, "(labels)"), trace.WithSpanKind(trace.SpanKindConsumer),
			describe("process", m.Queue, m.Partition, m.TransactionID),
			trace.WithAttributes(
				attribute.String("messaging.consumer.group.name", m.Group),
				attribute.Int64("messaging.queen.offset", m.Offset),
				attribute.Int("messaging.queen.delivery_attempt", m.DeliveryAttempt),
			))
		defer span.End()
		err := next(ctx, m)
		ack := m.Outcome(ctx, err)
		span.SetAttributes(attribute.String("messaging.queen.ack.status", string(ack.Status)))
		if ack.Status == client.AckFailed || ack.Status == client.AckDeadLetter {
			span.RecordError(err)
			span.SetStatus(codes.Error, ack.Error)
		}
		return err
	}
}

// describe returns the attributes of OpenTelemetry's conventions for messaging. The message's id is
// its transaction id, which both sides know.
func describe(operation, queue, partition, transactionID string) trace.SpanStartOption {
	return trace.WithAttributes(
		attribute.String("messaging.system", "queen"),
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.operation.type", operation),
		attribute.String("messaging.destination.name", queue),
		attribute.String("messaging.destination.partition.id", partition),
		attribute.String("messaging.message.id", transactionID),
	)
}
