package stats

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
)

// These are the job names in metrics and logs.
const (
	refreshJob  = "refresh"
	retainedJob = "retained_bytes"
)

const (
	jobKey     = attribute.Key("lane")
	outcomeKey = attribute.Key("outcome")

	outcomeFailed = "failed" // the other outcomes are the states of store.StatsTurn
)

type metrics struct {
	turns    metric.Int64Counter
	duration metric.Float64Histogram
	// These hold the last completion of each job by any replica, in Unix nanoseconds.
	refreshed, measured atomic.Int64
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	m := &metrics{}
	now := time.Now().UnixNano() // count the age from startup, so that a job that never succeeds is visible
	m.refreshed.Store(now)
	m.measured.Store(now)
	var err1, err2, err3 error
	m.turns, err1 = meter.Int64Counter("queen.stats.turns",
		metric.WithDescription("Attempts of the stats reconciler by outcome: done, busy (another replica holds the lock), early (another replica did it), failed."))
	m.duration, err2 = meter.Float64Histogram("queen.stats.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of completed refreshes and measurements."),
		metric.WithExplicitBucketBoundaries(0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 20, 60, 300))
	_, err3 = meter.Float64ObservableGauge("queen.stats.age", metric.WithUnit("s"),
		metric.WithDescription("Time since the job was last completed, by any replica as far as this one knows."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			o.Observe(age(&m.refreshed), metric.WithAttributes(jobKey.String(refreshJob)))
			o.Observe(age(&m.measured), metric.WithAttributes(jobKey.String(retainedJob)))
			return nil
		}))
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	m.zero(context.Background())
	return m, nil
}

// zero creates every series at startup, because rate() misses the first increment of a series that
// did not exist before.
func (m *metrics) zero(ctx context.Context) {
	for _, job := range []string{refreshJob, retainedJob} {
		for _, outcome := range []string{string(store.StatsDone), string(store.StatsBusy), string(store.StatsEarly), outcomeFailed} {
			m.turns.Add(ctx, 0, metric.WithAttributes(jobKey.String(job), outcomeKey.String(outcome)))
		}
	}
}

func age(done *atomic.Int64) float64 { return time.Since(time.Unix(0, done.Load())).Seconds() }

// took records one attempt to run a job.
func (m *metrics) took(ctx context.Context, job string, turn store.StatsTurn, elapsed time.Duration, err error) {
	outcome := string(turn.State)
	if err != nil {
		outcome = outcomeFailed
	}
	m.turns.Add(ctx, 1, metric.WithAttributes(jobKey.String(job), outcomeKey.String(outcome)))
	switch outcome {
	case string(store.StatsDone):
		m.duration.Record(ctx, elapsed.Seconds(), metric.WithAttributes(jobKey.String(job)))
		m.done(job, time.Now())
	case string(store.StatsEarly):
		m.done(job, time.Now().Add(-turn.Since))
	}
}

// done records when a job was completed. It keeps the latest time, because another replica's
// completion may be older than the one already known.
func (m *metrics) done(job string, at time.Time) {
	last := &m.refreshed
	if job == retainedJob {
		last = &m.measured
	}
	last.Store(max(last.Load(), at.UnixNano()))
}
