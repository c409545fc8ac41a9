package produce

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
)

// fuserMetrics counts by prepared attribute sets, so that counting allocates nothing.
type fuserMetrics struct {
	calls                                   metric.Int64Counter
	perSegment, perBundle                   metric.Int64Histogram
	committed, aborted, ambiguous, rejected []metric.AddOption
}

func newFuserMetrics(meter metric.Meter) (m *fuserMetrics, err error) {
	m = &fuserMetrics{
		committed: outcome("committed"), aborted: outcome("aborted"), ambiguous: outcome("ambiguous"), rejected: outcome("refused"),
	}
	if m.calls, err = meter.Int64Counter("queen.push.calls",
		metric.WithDescription("Database calls of pushes by outcome.")); err != nil {
		return nil, err
	}
	if m.perSegment, err = meter.Int64Histogram("queen.fusion.items_per_segment",
		metric.WithDescription("Messages of a submitted segment."),
		metric.WithExplicitBucketBoundaries(1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 5000, 10000)); err != nil {
		return nil, err
	}
	m.perBundle, err = meter.Int64Histogram("queen.fusion.segments_per_bundle",
		metric.WithDescription("Segments of a submitted bundle."),
		metric.WithExplicitBucketBoundaries(1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024))
	return m, err
}

func outcome(value string) []metric.AddOption {
	return []metric.AddOption{metric.WithAttributeSet(attribute.NewSet(attribute.String("outcome", value)))}
}

// call counts one submitted bundle.
func (m *fuserMetrics) call(ctx context.Context, segments []store.PushSegment, err error) {
	label := m.rejected
	switch {
	case err == nil:
		label = m.committed
	case dbcall.Definite(err):
		label = m.aborted
	case store.Ambiguous(err):
		label = m.ambiguous
	}
	m.calls.Add(ctx, 1, label...)
	m.perBundle.Record(ctx, int64(len(segments)))
	for i := range segments {
		m.perSegment.Record(ctx, int64(segments[i].Count))
	}
}
