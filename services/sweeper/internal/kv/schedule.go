package kv

import "time"

// schedule decides when a periodic task runs next.
type schedule struct {
	every, most time.Duration // normal interval, and longest interval while idle
	began       time.Time     // start of the last run; zero before the first
	doublings   int           // how often the interval has doubled while idle
}

// next returns the time of the next run.
func (g *schedule) next() time.Time {
	if g.began.IsZero() {
		return time.Time{}
	}
	return g.began.Add(doubled(g.every, g.most, g.doublings))
}

// start records a run that begins now. Each idle run doubles the interval.
func (g *schedule) start(now time.Time, idle bool) {
	g.began = now
	if idle {
		g.doublings++
	} else {
		g.doublings = 0
	}
}

// doubled doubles an interval repeatedly, up to most. An interval that already exceeds most is
// unchanged.
func doubled(every, most time.Duration, doublings int) time.Duration {
	d := every
	for ; doublings > 0 && d < most; doublings-- {
		d = min(2*d, most)
	}
	return d
}
