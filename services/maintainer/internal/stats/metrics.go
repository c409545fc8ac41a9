package stats

import (
	"context"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
)

// These are the job names in metrics and logs.
const (
	refreshJob  = "refresh"
	retainedJob = "retained_bytes"
)

// outcomeFailed is the only outcome that is not a state of Turn.
const outcomeFailed = "failed"

type metrics struct {
	turns    meters.Counter
	duration meters.Histogram[float64]
	// These hold the last completion of each job by any replica, in Unix nanoseconds.
	refreshed, measured atomic.Int64
}

func newMetrics(meter metric.Meter) *metrics {
	m := &metrics{
		turns: meters.NewCounter(meter, "queen.stats.turns", "",
			"Attempts of the stats reconciler by outcome: done, busy (another replica holds the lock), early (another replica did it), failed."),
		duration: meters.NewSeconds(meter, "queen.stats.duration", "Duration of completed refreshes and measurements.",
			0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 20, 60, 300),
	}
	for _, job := range []string{refreshJob, retainedJob} {
		m.done(job, time.Now()) // count the age from startup, so that a job that never succeeds is visible
		for _, outcome := range []string{string(Done), string(Busy), string(Early), outcomeFailed} {
			m.turns.With("lane", job, "outcome", outcome).FromZero()
		}
	}
	meters.Gauges(meter, "queen.stats.age", "s", "Time since the job was last completed, by any replica as far as this one knows.",
		func(observe func(float64, ...string)) {
			observe(age(&m.refreshed), "lane", refreshJob)
			observe(age(&m.measured), "lane", retainedJob)
		})
	return m
}

func age(done *atomic.Int64) float64 { return time.Since(time.Unix(0, done.Load())).Seconds() }

// took records one attempt to run a job.
func (m *metrics) took(ctx context.Context, job string, turn Turn, elapsed time.Duration, err error) {
	outcome := string(turn.State)
	if err != nil {
		outcome = outcomeFailed
	}
	m.turns.With("lane", job, "outcome", outcome).Add(ctx, 1)
	switch outcome {
	case string(Done):
		m.duration.With("lane", job).Record(ctx, elapsed.Seconds())
		m.done(job, time.Now())
	case string(Early):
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
