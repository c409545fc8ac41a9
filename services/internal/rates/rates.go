package rates

import (
	"context"
	"log/slog"
	"math"
	"time"
)

const (
	// EveryDefault is the default interval between two lines.
	EveryDefault = 10 * time.Second
	// EveryFloor is the minimum interval. Smaller values are raised to it.
	EveryFloor = time.Second
)

// Config sets how often the statistics line is logged.
type Config struct {
	// Every is the time between two lines, at least EveryFloor.
	Every time.Duration `envconfig:"QUEEN_LOG_RATES_MS" default:"10000" between:"0,86_400_000" floor:"1000"`
}

// Sample holds the values of all sources at one instant. The key of each total must be unique.
type Sample struct {
	totals []total
	states []slog.Attr
}

type total struct {
	key   string
	value int64
}

// Total adds a monotonic counter, which is logged as a per-second rate.
func (s *Sample) Total(key string, value int64) { s.totals = append(s.totals, total{key, value}) }

// State adds current values. They are logged only if a total has grown.
func (s *Sample) State(attrs ...slog.Attr) { s.states = append(s.states, attrs...) }

// Source adds its values to a sample.
type Source func(s *Sample)

// Reporter writes the lines. Its Run is a lifecycle component.
type Reporter struct {
	every   time.Duration
	log     *slog.Logger
	sources []Source
	details []func(ctx context.Context, elapsed time.Duration)
	at      time.Time
	last    map[string]int64
}

// New returns a Reporter for the given sources.
func New(cfg Config, log *slog.Logger, sources ...Source) *Reporter {
	return &Reporter{every: max(cfg.Every, EveryFloor), log: log, sources: sources, last: map[string]int64{}}
}

// Detail registers f to be called after each line. f may log more lines about the same interval.
func (r *Reporter) Detail(f func(ctx context.Context, elapsed time.Duration)) {
	r.details = append(r.details, f)
}

// Run logs a line per interval until ctx ends, and then one for the last partial interval.
func (r *Reporter) Run(ctx context.Context) error {
	r.at = time.Now()
	r.grown(r.sample())
	ticker := time.NewTicker(r.every)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			r.report(context.WithoutCancel(ctx))
			return nil
		case <-ticker.C:
			r.report(ctx)
		}
	}
}

func (r *Reporter) sample() *Sample {
	s := &Sample{}
	for _, source := range r.sources {
		source(s)
	}
	return s
}

// report logs the line for the interval that has just ended, unless no total grew.
func (r *Reporter) report(ctx context.Context) {
	s, now := r.sample(), time.Now()
	elapsed := now.Sub(r.at)
	r.at = now
	grown, any := r.grown(s)
	if !any || elapsed <= 0 {
		return
	}
	attrs := make([]slog.Attr, 0, len(grown)+len(s.states))
	for i, t := range s.totals {
		attrs = append(attrs, slog.Float64(t.key, PerSecond(grown[i], elapsed))) //nolint:sloglint // from Total, where it is a constant
	}
	r.log.LogAttrs(ctx, slog.LevelInfo, "rates", append(attrs, s.states...)...)
	for _, f := range r.details {
		f(ctx, elapsed)
	}
}

// grown returns the increase of each total since the previous sample.
func (r *Reporter) grown(s *Sample) (grown []int64, any bool) {
	grown = make([]int64, len(s.totals))
	for i, t := range s.totals {
		grown[i] = t.value - r.last[t.key]
		any = any || grown[i] > 0
		r.last[t.key] = t.value
	}
	return grown, any
}

// PerSecond returns a rate rounded up to two decimals, so that a rare event does not show as zero.
func PerSecond(n int64, elapsed time.Duration) float64 {
	return math.Ceil(float64(n)/elapsed.Seconds()*100) / 100
}
