package rates_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/rates"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

// counts is a test source.
type counts struct{ pushed, popped, parked atomic.Int64 }

func (c *counts) report(s *rates.Sample) {
	s.Total("push_s", c.pushed.Load())
	s.Total("pop_s", c.popped.Load())
	s.State(slog.Int64("parked", c.parked.Load()))
}

// withReporter runs test with a reporter inside a synctest bubble.
func withReporter(t *testing.T, every time.Duration, c *counts, test func(r *rates.Reporter, lines *logtest.Recorder, stop func())) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log, lines := logtest.NewRecorder()
		r := rates.New(rates.Config{Every: every}, log, c.report)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- r.Run(ctx) }()
		synctest.Wait()
		test(r, lines, func() {
			cancel()
			require.NoError(t, <-done)
		})
	})
}

func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// logged returns the lines so far, without time and level.
func logged(lines *logtest.Recorder) (out []string) {
	for line := range strings.Lines(lines.String()) {
		if _, text, ok := strings.Cut(line, "msg="); ok {
			out = append(out, strings.TrimSuffix(text, "\n"))
		}
	}
	return out
}

func TestLineReportsRatesOfLastInterval(t *testing.T) {
	c := &counts{}
	c.pushed.Store(1000) // before the reporter starts
	withReporter(t, 10*time.Second, c, func(_ *rates.Reporter, lines *logtest.Recorder, stop func()) {
		c.pushed.Add(25)
		c.popped.Store(100)
		c.parked.Store(7)
		advance(10 * time.Second)
		require.Equal(t, []string{"rates push_s=2.5 pop_s=10 parked=7"}, logged(lines))
		advance(time.Hour)
		require.Len(t, logged(lines), 1, "nothing moved")
		c.parked.Store(8)
		advance(time.Minute)
		require.Len(t, logged(lines), 1, "a changed state alone logs nothing")
		c.popped.Add(1)
		advance(10 * time.Second)
		require.Equal(t, "rates push_s=0 pop_s=0.1 parked=8", logged(lines)[1], "a line covers only one interval")
		c.pushed.Add(2)
		advance(time.Second)
		stop()
		require.Equal(t, "rates push_s=2 pop_s=0 parked=8", logged(lines)[2], "stopping logs the partial interval")
	})
}

func TestTheIntervalHasAFloor(t *testing.T) {
	c := &counts{}
	withReporter(t, 0, c, func(_ *rates.Reporter, lines *logtest.Recorder, stop func()) {
		c.pushed.Add(1)
		advance(rates.EveryFloor - time.Nanosecond)
		require.Empty(t, logged(lines))
		advance(time.Nanosecond)
		require.Len(t, logged(lines), 1)
		stop()
	})
}

func TestDetailsFollowTheirLine(t *testing.T) {
	c := &counts{}
	withReporter(t, 10*time.Second, c, func(r *rates.Reporter, lines *logtest.Recorder, stop func()) {
		var intervals []time.Duration
		r.Detail(func(_ context.Context, elapsed time.Duration) {
			require.Len(t, logged(lines), 1)
			intervals = append(intervals, elapsed)
		})
		advance(10 * time.Second)
		require.Empty(t, intervals)
		c.pushed.Add(1)
		advance(10 * time.Second)
		require.Equal(t, []time.Duration{10 * time.Second}, intervals)
		stop()
		require.Len(t, intervals, 1)
	})
}

func TestRatesDoNotVanishInRounding(t *testing.T) {
	t.Parallel()
	require.Equal(t, 0.01, rates.PerSecond(1, time.Hour))
	require.Equal(t, 0.0, rates.PerSecond(0, time.Hour))
	require.Equal(t, 33.34, rates.PerSecond(100, 3*time.Second))
}
