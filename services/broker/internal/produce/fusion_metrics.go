package produce

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// fuserMetrics counts the database calls of pushes.
type fuserMetrics struct {
	committed, aborted, ambiguous, rejected meters.Counter
	perSegment, perBundle                   meters.Histogram[int64]
}

func newFuserMetrics(meter metric.Meter) *fuserMetrics {
	calls := meters.NewCounter(meter, "queen.push.calls", "", "Database calls of pushes by outcome.")
	return &fuserMetrics{
		committed: calls.With("outcome", "committed"), aborted: calls.With("outcome", "aborted"),
		ambiguous: calls.With("outcome", "ambiguous"), rejected: calls.With("outcome", "refused"),
		perSegment: meters.NewHistogram(meter, "queen.fusion.items_per_segment", "", "Messages of a submitted segment.", 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 5000, 10000),
		perBundle:  meters.NewHistogram(meter, "queen.fusion.segments_per_bundle", "", "Segments of a submitted bundle.", 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024),
	}
}

// call counts one submitted bundle.
func (m *fuserMetrics) call(ctx context.Context, segments []store.PushSegment, err error) {
	calls := m.rejected
	switch {
	case err == nil:
		calls = m.committed
	case dbcall.Definite(err):
		calls = m.aborted
	case sqlcall.Ambiguous(err):
		calls = m.ambiguous
	}
	calls.Add(ctx, 1)
	m.perBundle.Record(ctx, int64(len(segments)))
	for i := range segments {
		m.perSegment.Record(ctx, int64(segments[i].Count))
	}
}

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
