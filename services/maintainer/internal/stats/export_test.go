package stats

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"
)

// Measurement exports the measurement interface to the tests.
type Measurement = measurement

// Work replaces the database calls.
type Work struct {
	Refresh func(ctx context.Context, every time.Duration) (Turn, Summary, error)
	Begin   func(ctx context.Context, every time.Duration) (Measurement, Turn, error)
}

// NewWith is like New, but uses work instead of a database.
func NewWith(cfg Config, log *slog.Logger, meter metric.Meter, work Work) *Reconciler {
	r := New(cfg, Deps{Log: log, Meter: meter})
	r.refresh, r.begin = work.Refresh, work.Begin
	return r
}

// RefreshStatsPaged is RefreshStats with the given page sizes.
func (d Database) RefreshStatsPaged(ctx context.Context, every time.Duration, partitions, queues int) (Turn, Summary, error) {
	return d.refreshStats(ctx, every, partitions, queues)
}

// BeginRetainedBytesPaged is BeginRetainedBytes with the given page size.
func (d Database) BeginRetainedBytesPaged(ctx context.Context, every time.Duration, page int) (*RetainedBytes, Turn, error) {
	return d.beginRetainedBytes(ctx, every, page)
}
