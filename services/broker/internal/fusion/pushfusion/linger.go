package pushfusion

import "time"

const (
	// A pause of idleGaps times the usual gap between requests, and at least the duration of a
	// bundle, means that no more requests are coming.
	idleGaps = 4
	// A gap is capped at twice the average plus gapStep, and at maxGap, so that long pauses do not
	// distort the average.
	gapStep = 100 * time.Microsecond
	maxGap  = time.Second
)

// lingering keeps a busy shard from writing small bundles. Producers that got their responses
// together send their next requests together, and without lingering the first would be written
// alone. The shard's lock protects it.
type lingering struct {
	expected int           // producers in the last bundle, plus those that arrived before its first response
	arrived  int           // requests since the last bundle started
	gap      time.Duration // between requests, smoothed
	took     time.Duration // duration of a bundle, smoothed
	last     time.Time     // arrival of the last request
	over     time.Time     // end of the last bundle
	enough   chan struct{} // ends the wait of the lingering bundle; nil if there is none
}

// arrive counts a request whose parts were added.
func (s *shard) arrive() {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gap += (min(now.Sub(s.last), 2*s.gap+gapStep, maxGap) - s.gap) / 8
	s.arrived++
	s.last = now
	s.nudge()
}

// responding counts a request that is about to get its response. Requests that arrived before the
// first response of a bundle come from other producers than those in it.
func (s *shard) responding() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.expected == 0 {
		s.expected = s.arrived
	}
	s.expected++
}

// ended records the end of a bundle.
func (s *shard) ended(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over = time.Now()
	if s.took == 0 {
		s.took = took
	}
	s.took += (took - s.took) / 4
}

// leave resets the counts when a bundle takes the waiting requests.
func (g *lingering) leave() { g.expected, g.arrived = 0, 0 }

// half returns the smallest majority of the expected requests.
func (g *lingering) half() int { return g.expected/2 + 1 }

// doneLingering reports whether the bundle has no reason to linger.
func (s *shard) doneLingering() bool { return s.arrived >= s.expected || s.pressed() }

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
	end := s.over.Add(min(time.Duration(s.expected)*s.took, most))
	for !s.doneLingering() && s.arrived < s.half() {
		if !s.await(time.Until(end)) {
			return true
		}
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
