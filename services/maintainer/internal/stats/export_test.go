package stats

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/store"
)

// Measurement exports the measurement interface to the tests.
type Measurement = measurement

// Work replaces the database calls.
type Work struct {
	Refresh func(ctx context.Context, every time.Duration) (store.StatsTurn, store.StatsSummary, error)
	Begin   func(ctx context.Context, every time.Duration) (Measurement, store.StatsTurn, error)
}

// NewWith is like New, but uses work instead of a database.
func NewWith(cfg Config, log *slog.Logger, meter metric.Meter, work Work) *Reconciler {
	r := New(cfg, Deps{Log: log, Meter: meter})
	r.refresh, r.begin = work.Refresh, work.Begin
	return r
}
