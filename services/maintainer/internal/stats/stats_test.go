package stats_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/stats"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

var errBroken = errors.New("broken")

// turn is one scripted response of the database.
type turn struct {
	state stats.State
	wait  time.Duration
	since time.Duration
	takes time.Duration
	err   error
}

func (a turn) answer() stats.Turn {
	return stats.Turn{State: a.state, Since: a.since, Wait: a.wait}
}

// script returns its responses in order, repeating the last one, and records the time of each call.
type script struct {
	turns []turn
	began time.Time
	asked []time.Duration
}

func (s *script) next() turn {
	if s.began.IsZero() {
		s.began = time.Now()
	}
	s.asked = append(s.asked, time.Since(s.began))
	answer := s.turns[min(len(s.asked), len(s.turns))-1]
	time.Sleep(answer.takes) // synctest time
	return answer
}

// steps is a fake measurement with a fixed number of steps.
type steps struct {
	*script
	left int
}

func (s *steps) Finished() bool { return s.left == 0 }

func (s *steps) Step(context.Context) (stats.Turn, error) {
	a := s.next()
	if a.err == nil && a.state == stats.Done {
		s.left--
	}
	return a.answer(), a.err
}

func never(context.Context, time.Duration) (stats.Measurement, stats.Turn, error) {
	return nil, stats.Turn{State: stats.Early, Since: 1000 * time.Hour, Wait: 1000 * time.Hour}, nil
}

func defaults(t *testing.T) (cfg stats.Config) {
	t.Helper()
	require.NoError(t, config.Load(&cfg))
	return cfg
}

// run runs a Reconciler for the given length of synctest time.
func run(t *testing.T, cfg stats.Config, meter metric.Meter, work stats.Work, length time.Duration) {
	t.Helper()
	r := stats.NewWith(cfg, logtest.New(t), meter, work)
	ctx, cancel := context.WithTimeout(t.Context(), length)
	defer cancel()
	require.NoError(t, r.Run(ctx))
}

func TestRefreshesKeepTheirCadence(t *testing.T) {
	t.Parallel()
	const s, ms = time.Second, time.Millisecond
	busy, early := stats.Busy, stats.Early
	done := func(takes time.Duration) turn { return turn{state: stats.Done, takes: takes} }
	for name, c := range map[string]struct {
		turns []turn
		want  []time.Duration
	}{
		"from start to start":                {[]turn{done(100 * ms)}, []time.Duration{0, 10 * s, 20 * s, 30 * s}},
		"a long one is followed by its rest": {[]turn{done(s), done(100 * ms)}, []time.Duration{0, 21 * s, 31 * s}},
		"the lock is tried again soon":       {[]turn{{state: busy}, {state: busy}, done(0)}, []time.Duration{0, s, 2 * s, 12 * s, 22 * s, 32 * s}},
		"another replica did it":             {[]turn{{state: early, wait: 3 * s}, done(0)}, []time.Duration{0, 3 * s, 13 * s, 23 * s, 33 * s}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				db := &script{turns: c.turns}
				run(t, defaults(t), noop.Meter{}, stats.Work{Begin: never, Refresh: func(_ context.Context, every time.Duration) (stats.Turn, stats.Summary, error) {
					require.Equal(t, 10*s, every)
					a := db.next()
					return a.answer(), stats.Summary{}, a.err
				}}, 35*s)
				require.Equal(t, c.want, db.asked)
			})
		})
	}
}

func TestFailuresAreTriedAgainAtGrowingPauses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		unreachable := fmt.Errorf("refresh: %w", pgdb.ErrPool)
		db := &script{turns: []turn{
			{err: unreachable, takes: 10 * time.Second}, {err: unreachable}, {err: unreachable},
			{err: errBroken, takes: time.Second}, {state: stats.Done},
		}}
		run(t, defaults(t), noop.Meter{}, stats.Work{Begin: never, Refresh: func(context.Context, time.Duration) (stats.Turn, stats.Summary, error) {
			a := db.next()
			return a.answer(), stats.Summary{}, a.err
		}}, 40*time.Second)
		pauses := []time.Duration{db.asked[1] - 10*time.Second, db.asked[2] - db.asked[1], db.asked[3] - db.asked[2], db.asked[4] - db.asked[3] - time.Second}
		for i, want := range []time.Duration{100 * time.Millisecond, 200 * time.Millisecond, 400 * time.Millisecond, 20 * time.Second} {
			require.InDelta(t, want, pauses[i], float64(want)/9, "pause %d: waiting for a connection is no work of the database, the rest is", i)
		}
	})
}

func TestFailuresAreLoggedOnceInThirtySeconds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log, lines := logtest.NewRecorder()
		r := stats.NewWith(defaults(t), log, noop.Meter{}, stats.Work{
			Refresh: func(context.Context, time.Duration) (stats.Turn, stats.Summary, error) {
				return stats.Turn{}, stats.Summary{}, errBroken
			},
			Begin: func(context.Context, time.Duration) (stats.Measurement, stats.Turn, error) {
				return nil, stats.Turn{}, errBroken
			},
		})
		ctx, cancel := context.WithTimeout(t.Context(), 59*time.Second)
		defer cancel()
		require.NoError(t, r.Run(ctx))
		require.Equal(t, 2, strings.Count(lines.String(), "statistics update failed"))
		require.Equal(t, 1, strings.Count(lines.String(), "not_logged=0"))
	})
}

func TestMeasurementSleepsBetweenSteps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const s = time.Second
		var measurements []*steps
		var began time.Time
		refreshes := &script{turns: []turn{{state: stats.Done}}}
		run(t, stats.Config{Interval: s, RetainedBytesInterval: time.Minute}, noop.Meter{}, stats.Work{
			Refresh: func(context.Context, time.Duration) (stats.Turn, stats.Summary, error) {
				return refreshes.next().answer(), stats.Summary{}, nil
			},
			Begin: func(_ context.Context, every time.Duration) (stats.Measurement, stats.Turn, error) {
				require.Equal(t, time.Minute, every)
				require.NotEmpty(t, refreshes.asked, "the first refresh makes the rows")
				if began.IsZero() {
					began = time.Now()
				}
				measurements = append(measurements, &steps{left: 3, script: &script{began: began, turns: []turn{
					{state: stats.Done, takes: s / 10}, {state: stats.Busy}, {err: errBroken}, {state: stats.Done, takes: s / 10},
				}}})
				return measurements[len(measurements)-1], stats.Turn{State: stats.Done}, nil
			},
		}, 62*s)
		require.Len(t, measurements, 2, "the next one a minute after the start of the first")
		require.Equal(t, time.Minute, measurements[1].asked[0])
		asked := measurements[0].asked
		require.Len(t, asked, 5)
		require.Equal(t, []time.Duration{0, s / 2, s/2 + s}, asked[:3], "four times the work, or a moment until the lock is free")
		require.InDelta(t, s/10, asked[3]-asked[2], float64(s/90), "a step that failed is made again")
		require.Equal(t, s/2, asked[4]-asked[3])
		require.Greater(t, len(refreshes.asked), 60, "refreshes go on meanwhile")
	})
}

func TestMetricsRecordOutcomesAndAges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reader := sdkmetric.NewManualReader()
		meter := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
		db := &script{turns: []turn{
			{state: stats.Done, takes: 100 * time.Millisecond}, {state: stats.Busy},
			{state: stats.Early, since: 4 * time.Second, wait: 6 * time.Second}, {err: errBroken},
			{state: stats.Early, since: time.Hour, wait: time.Hour},
		}}
		run(t, defaults(t), meter, stats.Work{Begin: never, Refresh: func(context.Context, time.Duration) (stats.Turn, stats.Summary, error) {
			a := db.next()
			return a.answer(), stats.Summary{}, a.err
		}}, 30*time.Second)
		var all metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(t.Context(), &all))
		turns, ages := map[string]int64{}, map[string]float64{}
		var duration metricdata.HistogramDataPoint[float64]
		for _, m := range all.ScopeMetrics[0].Metrics {
			switch data := m.Data.(type) {
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					job, _ := p.Attributes.Value("lane")
					outcome, _ := p.Attributes.Value("outcome")
					turns[job.AsString()+" "+outcome.AsString()] = p.Value
				}
			case metricdata.Gauge[float64]:
				for _, p := range data.DataPoints {
					job, _ := p.Attributes.Value("lane")
					ages[job.AsString()] = p.Value
				}
			case metricdata.Histogram[float64]:
				duration = data.DataPoints[0]
			}
		}
		require.Equal(t, map[string]int64{"refresh done": 1, "refresh busy": 1, "refresh early": 2, "refresh failed": 1, "retained_bytes done": 0, "retained_bytes busy": 0, "retained_bytes early": 1, "retained_bytes failed": 0}, turns)
		require.EqualValues(t, 1, duration.Count)
		require.InDelta(t, 0.1, duration.Sum, 0.001)
		// At 11 s, another replica's refresh was 4 s old. Reports of older refreshes do not change
		// the age.
		require.InDelta(t, 30-7, ages["refresh"], 0.5)
		require.InDelta(t, 30, ages["retained_bytes"], 0.5, "never, as far as is known")
	})
}

// Two replicas together do the work of one, and the statistics are correct.
func TestReplicasTakeTurns(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(sqltest.Fresh("q", "p", 2))
	ctx, cancel := context.WithCancel(t.Context())
	var replicas errgroup.Group
	for range 2 {
		r := stats.New(stats.Config{Interval: time.Hour, RetainedBytesInterval: time.Hour}, stats.Deps{DB: b.DB, Log: logtest.New(t), Meter: noop.Meter{}})
		replicas.Go(func() error { return r.Run(ctx) })
	}
	require.Eventually(t, func() bool {
		return b.Count(`SELECT count(*) FROM queen.stats WHERE stat_type = 'queue' AND total_messages = 2 AND retained_bytes = 1`) == 1
	}, time.Minute, 5*time.Millisecond)
	turn, _, err := b.calls.RefreshStats(t.Context(), time.Hour)
	require.NoError(t, err)
	require.NotEqual(t, stats.Done, turn.State, "the clock is the database's")
	cancel()
	require.NoError(t, replicas.Wait())
}
