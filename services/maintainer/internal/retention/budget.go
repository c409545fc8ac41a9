package retention

import "time"

// budget is the time limit of one phase.
type budget struct {
	began   time.Time
	evictAt time.Time // time of the next eviction; zero if none is known
}

// over reports whether the phase must stop. The limit is PhaseTime while it is deleting and no
// eviction is due, and ScanTime otherwise.
func (b budget) over(deleting bool) bool {
	limit := ScanTime
	if deleting && (b.evictAt.IsZero() || time.Now().Before(b.evictAt)) {
		limit = PhaseTime
	}
	return time.Since(b.began) >= limit
}

// stepSize adapts the number of rows per step. A step blocks pushes to its partitions and is rolled
// back if it times out, so a slow step is followed by smaller ones.
type stepSize struct{ rows, most int }

func newStepSize(most int) stepSize { return stepSize{rows: most, most: most} }

func (p *stepSize) took(d time.Duration) {
	switch {
	case d > StepTime:
		p.rows = max(1, p.rows/2)
	case d < StepTime/4:
		p.rows = min(p.most, p.rows*2)
	}
}

// partitions returns the most partitions that a shared step may lock. It shrinks with rows, because
// partitions with one due row each would stay far below that limit however slow their step is.
func (p *stepSize) partitions() int {
	return max(1, min(sharedPartitions, p.most)*p.rows/p.most)
}

func (p *stepSize) timedOut() { p.rows = max(1, p.rows/8) }
