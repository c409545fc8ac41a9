package pgdb

import (
	"context"
	"strings"

	"github.com/exaring/otelpgx"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
)

// nameKey is the context key for the name passed to Do, which becomes the span name.
type nameKey struct{}

// WithTelemetry records spans and durations of database calls under the name passed to Do.
// Parameters are never recorded. A nil provider records nothing.
func WithTelemetry(tracers trace.TracerProvider, meters metric.MeterProvider) Option {
	if tracers == nil {
		tracers = tracenoop.NewTracerProvider()
	}
	if meters == nil {
		meters = metricnoop.NewMeterProvider()
	}
	return func(c *pgxpool.Config) {
		c.ConnConfig.Tracer = tracer{otelpgx.NewTracer(
			otelpgx.WithTracerProvider(tracers),
			otelpgx.WithMeterProvider(meters),
			otelpgx.WithSpanNameCtxFunc(spanName),
			otelpgx.WithMetricOperationName(spanName),
			// Stat reports connection waits, and a span for each would be noise.
			otelpgx.WithDisableAcquireTracer(),
		)}
	}
}

// tracer records a batch like a query, because otelpgx gives the duration of a batch no name.
type tracer struct{ *otelpgx.Tracer }

func (t tracer) TraceBatchStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	statements := make([]string, data.Batch.Len())
	for i, q := range data.Batch.QueuedQueries {
		statements[i] = q.SQL
	}
	return t.TraceQueryStart(ctx, conn, pgx.TraceQueryStartData{SQL: strings.Join(statements, "; ")})
}

func (tracer) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}

func (t tracer) TraceBatchEnd(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchEndData) {
	t.TraceQueryEnd(ctx, conn, pgx.TraceQueryEndData{Err: data.Err})
}

func spanName(ctx context.Context, _ string) string {
	if name, ok := ctx.Value(nameKey{}).(string); ok {
		return name
	}
	return "sql"
}
