package pushfusion

import "time"

const (
	// idleAfter is how long a partition must go without writes to count as idle.
	idleAfter = time.Second
	// sharedFor is how long after another broker's write a shard expects producers to return from
	// that broker.
	sharedFor = 80 * time.Millisecond
	// shortBundles is the number of bundles with missing producers after which the estimate is
	// reset.
	shortBundles = 4
	// shortRounds replaces shortBundles when the producers rotate among brokers together. Brokers
	// that reset sooner disagree about their number and keep splitting them up.
	shortRounds = 24
	// Below fewProducers producers a majority is enough, because a balancer of single requests leaves
	// the last few waiting at other brokers.
	fewProducers = 10
	// A pause of idleGaps times the usual gap between requests, and at least the duration of a
	// bundle, means that no more requests are coming.
	idleGaps = 4
	// A gap is capped at twice the average plus gapStep, so that long pauses do not distort the
	// average.
	gapStep = 100 * time.Microsecond
)

// lingering keeps a busy shard from writing small bundles. Producers that got their responses
// together send their next requests together, and without lingering the first would be written
// alone. The shard's lock protects it.
type lingering struct {
	expected int           // requests that the next bundle waits for
	arrived  int           // requests since the last bundle started
	counted  int           // producers in the last bundle, plus those that arrived before its first response
	short    int           // consecutive bundles with fewer requests than expected
	minor    bool          // the last bundle had less than a majority
	round    bool          // all producers were here and have moved to another broker
	gap      time.Duration // between requests, smoothed
	took     time.Duration // duration of a bundle, smoothed
	last     time.Time     // arrival of the last request
	over     time.Time     // end of the last bundle
	shared   time.Time     // other brokers count as active until then
	urgent   bool          // an idle partition is ready
	enough   chan struct{} // ends the wait of the lingering bundle; nil if there is none
}

// arrive counts a request whose parts were added. idle means that one of its partitions was idle.
func (s *shard) arrive(idle bool) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gap += (min(now.Sub(s.last), 2*s.gap+gapStep, idleAfter) - s.gap) / 8
	// Behind a balancer of single requests, some producers return immediately after their response.
	s.round = s.round || s.arrived == 0 && s.short == 0 && s.bundles == 0 && now.Sub(s.over) > s.took
	s.arrived++
	s.last, s.urgent = now, s.urgent || idle
	s.nudge()
}

// responding counts a request that is about to get its response. Requests that arrived before the
// first response of a bundle come from other producers than those in it.
func (s *shard) responding() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counted == 0 {
		s.counted = s.arrived
	}
	s.counted++
	s.expected = max(s.expected, s.counted)
}

// ended records the end of a bundle. shared means that other brokers wrote to its partitions.
func (s *shard) ended(took time.Duration, shared bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over = time.Now(); shared {
		s.shared = s.over.Add(sharedFor)
	}
	if s.took == 0 {
		s.took = took
	}
	s.took += (took - s.took) / 4
}

// leave resets the counts when a bundle takes the waiting requests.
func (g *lingering) leave() {
	if g.short++; g.arrived >= g.expected {
		g.short = 0
	}
	if g.forgets() {
		g.expected, g.short, g.round = 0, 0, false
	}
	g.minor = g.expected > 0 && g.arrived < g.half()
	g.arrived, g.counted, g.urgent = 0, 0, false
}

// forgets reports whether to reset the estimate. With several brokers the reset is postponed, so
// that producers that were split up can converge again.
func (g *lingering) forgets() bool {
	minor := g.arrived < g.half()
	switch {
	case time.Now().After(g.shared):
		return true
	case g.round:
		return g.short >= shortRounds || minor && g.minor
	}
	return g.short >= shortBundles || minor
}

// half returns the smallest majority of the expected requests.
func (g *lingering) half() int { return g.expected/2 + 1 }

// doneLingering reports whether the bundle has no reason to linger.
func (s *shard) doneLingering() bool { return s.arrived >= s.expected || s.urgent || s.pressed() }

// pressed reports whether enough is waiting to start a bundle. Bytes that took twice as long to
// arrive as they take to write do not count, because their writes need not overlap.
func (s *shard) pressed() bool {
	return len(s.ready) >= parallelPartitions || s.much() && (s.bundles > 1 || time.Duration(s.arrived)*s.gap <= 2*s.took)
}

// linger lingers until a bundle is worth writing: first for a majority of the expected requests,
// then for the rest while they keep arriving. A minority thus waits for the majority, and not the
// reverse. If there is nothing to write, it uncounts the bundle and returns false.
func (s *shard) linger(most time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.ready) == 0 || s.enough != nil && !s.doneLingering() {
		s.bundles--
		return false
	}
	// Lingering must not take longer than writing the requests one by one.
	limit := min(time.Duration(s.expected)*s.took, most)
	end, shared := s.over.Add(limit), time.Now().Before(s.shared)
	if shared {
		end = time.Now().Add(2 * limit) // the majority may be two brokers away
	}
	for !s.doneLingering() && s.arrived < s.half() {
		if !s.await(time.Until(end)) {
			return true
		}
	}
	if shared {
		if s.expected < fewProducers {
			return true
		}
		end = time.Now().Add(limit / 2)
	}
	for !s.doneLingering() && s.await(min(time.Until(end), s.untilIdleGap())) {
		continue
	}
	return true
}

// untilIdleGap returns how much longer the current gap must last to end the wait.
func (g *lingering) untilIdleGap() time.Duration {
	return max(idleGaps*g.gap, g.took) - min(time.Since(g.last), time.Since(g.over))
}

// await releases the lock until nudge is called or wait has passed. It returns false if wait is not
// positive.
func (s *shard) await(wait time.Duration) bool {
	if wait <= 0 {
		return false
	}
	enough := make(chan struct{}, 1)
	s.enough = enough
	s.mu.Unlock()
	limit := time.NewTimer(wait)
	defer limit.Stop()
	select {
	case <-enough:
	case <-limit.C:
	}
	s.mu.Lock()
	s.enough = nil
	return true
}

// nudge wakes the lingering bundle when it has enough requests, or when it has reached a majority
// and must start watching for an idle gap.
func (s *shard) nudge() {
	if !s.doneLingering() && s.arrived != s.half() {
		return
	}
	select {
	case s.enough <- struct{}{}:
	default:
	}
}
