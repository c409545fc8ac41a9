package pushfusion

import "time"

const (
	// idleAfter is how long nothing has to be written to a partition for it to count as idle.
	idleAfter = time.Second
	// sharedFor is how long a write of another broker to one of its partitions lets a shard
	// expect producers that have been there meanwhile.
	sharedFor = 80 * time.Millisecond
	// shortBundles is after how many bundles without all of them they are counted anew.
	shortBundles = 4
	// shortRounds is the same for a crowd that was seen to go round the brokers as one.
	// Brokers that forget it sooner come to differ about its size, and keep tearing it: of
	// 64 producers a bundle had 41 with 4, and 57 with this.
	shortRounds = 24
	// smallCrowd is below how many of them the majority is enough: a balancer that deals out
	// requests one by one leaves the last few waiting at other brokers.
	smallCrowd = 10
	// A lull of lullGaps times the usual gap between requests, and as long as a bundle
	// takes, shows that no more are coming.
	lullGaps = 4
	// A gap counts for twice the usual one and gapStep at most: lulls are not to become usual.
	gapStep = 100 * time.Microsecond
)

// gathering keeps a busy shard from writing its requests in crumbs. Producers that were
// answered together come back together, and the first of them would leave without the
// others. The lock of the shard guards it.
type gathering struct {
	crowd   int           // requests that the next bundle waits for
	arrived int           // requests since the last bundle left
	counted int           // producers: those it has answered, and those who came before that
	short   int           // bundles in a row that have left without all of the crowd
	minor   bool          // the last one has left without its majority
	round   bool          // the whole crowd was here, and has gone elsewhere
	gap     time.Duration // between requests, smoothed
	took    time.Duration // by a bundle, smoothed
	last    time.Time     // request
	over    time.Time     // the last bundle
	shared  time.Time     // until then
	urgent  bool          // an idle partition is ready
	enough  chan struct{} // ends the wait of the bundle that gathers; nil: none does
}

// came counts a request whose parts were added. idle says that one of its partitions was.
func (s *shard) came(idle bool) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gap += (min(now.Sub(s.last), 2*s.gap+gapStep, idleAfter) - s.gap) / 8
	// Behind a balancer of single requests, some of those who were answered are back at once.
	s.round = s.round || s.arrived == 0 && s.short == 0 && s.bundles == 0 && now.Sub(s.over) > s.took
	s.arrived++
	s.last, s.urgent = now, s.urgent || idle
	s.nudge()
}

// answering counts a request that is about to be answered. Whoever came before the first
// answer of a bundle is another producer than those in it.
func (s *shard) answering() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counted == 0 {
		s.counted = s.arrived
	}
	s.counted++
	s.crowd = max(s.crowd, s.counted)
}

// ended notes that a bundle is over; shared, that others have written to its partitions.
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

// leave counts from nothing, as a bundle takes those who have arrived.
func (g *gathering) leave() {
	if g.short++; g.arrived >= g.crowd {
		g.short = 0
	}
	if g.forgets() {
		g.crowd, g.short, g.round = 0, 0, false
	}
	g.minor = g.crowd > 0 && g.arrived < g.half()
	g.arrived, g.counted, g.urgent = 0, 0, false
}

// forgets says that the crowd is to be counted anew. Among brokers that is put off, so that
// it finds together again where it was torn.
func (g *gathering) forgets() bool {
	minor := g.arrived < g.half()
	switch {
	case time.Now().After(g.shared):
		return true
	case g.round:
		return g.short >= shortRounds || minor && g.minor
	}
	return g.short >= shortBundles || minor
}

// half is the smallest majority of the crowd.
func (g *gathering) half() int { return g.crowd/2 + 1 }

// gathered says that there is nothing to wait for.
func (s *shard) gathered() bool { return s.arrived >= s.crowd || s.urgent || s.pressed() }

// pressed says that enough waits for a bundle of its own, unless that is bytes which have
// taken twice as long to come as they will take to be written: nothing needs to overlap then.
func (s *shard) pressed() bool {
	return len(s.ready) >= parallelPartitions || s.much() && (s.bundles > 1 || time.Duration(s.arrived)*s.gap <= 2*s.took)
}

// gather waits until a bundle is worth writing: for the majority of the crowd, then for the
// rest while it keeps coming. So a few wait for the many, not the many for a few. It reports
// false, and counts the bundle off, when there is none to write.
func (s *shard) gather(most time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.ready) == 0 || s.enough != nil && !s.gathered() {
		s.bundles--
		return false
	}
	// Waiting must not take longer than the requests would one by one.
	limit := min(time.Duration(s.crowd)*s.took, most)
	end, shared := s.over.Add(limit), time.Now().Before(s.shared)
	if shared {
		end = time.Now().Add(2 * limit) // the many may be two brokers away
	}
	for !s.gathered() && s.arrived < s.half() {
		if !s.await(time.Until(end)) {
			return true
		}
	}
	if shared {
		if s.crowd < smallCrowd {
			return true
		}
		end = time.Now().Add(limit / 2)
	}
	for !s.gathered() && s.await(min(time.Until(end), s.untilLull())) {
		continue
	}
	return true
}

// untilLull is how much longer nothing has to come for the crowd to be taken as complete.
func (g *gathering) untilLull() time.Duration {
	return max(lullGaps*g.gap, g.took) - min(time.Since(g.last), time.Since(g.over))
}

// await lets go of the lock until nudge has found that enough waits, or for some time.
// It reports false when there is no time.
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

// nudge ends the wait of the bundle that gathers, if it has what it waits for, or
// has to look out for a lull from now on.
func (s *shard) nudge() {
	if !s.gathered() && s.arrived != s.half() {
		return
	}
	select {
	case s.enough <- struct{}{}:
	default:
	}
}
