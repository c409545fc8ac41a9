package hotlist

import "time"

// groupLimit is what a ring knows of the rate limit that its group has as a whole. slotSet.mu protects it.
type groupLimit struct {
	exists bool
	until  int64       // when it allows the next message
	timer  *time.Timer // wakes the group at that time
}

// Limit records that the claim has found a rate limit of the whole group, which allows the next message after wait.
// Call it before Return.
func (c *Checkout) Limit(wait time.Duration) { c.limited, c.wait = true, wait }

// setLimit applies what a claim has found. The caller holds s.mu.
func (s *slotSet) setLimit(exists bool, wait time.Duration, now int64) {
	l := &s.limit
	l.exists, l.until = exists, 0
	if wait <= 0 {
		return
	}
	if l.until = now + int64(wait); l.timer == nil {
		l.timer = time.AfterFunc(wait, s.ring.wake)
	} else {
		l.timer.Reset(wait)
	}
}

// shortenLimit ends the wait for the limit at the given time, if that is earlier. The caller holds s.mu.
func (s *slotSet) shortenLimit(until, now int64) {
	if l := &s.limit; l.until > max(until, now) {
		l.until = until
		l.timer.Reset(time.Duration(until - now))
	}
}

// blocked reports whether the limit rules out a checkout. Claims under it lock the same row, so a second one would get
// nothing. The caller holds s.mu.
func (s *slotSet) blocked(now int64) bool {
	return s.limit.exists && (s.count[inflight] > 0 || now < s.limit.until)
}

// limitState reports whether the group has a limit, and whether it has to wait for that.
func (r *ring) limitState() (exists, waits bool) {
	now := r.queue.list.now()
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	return r.set.limit.exists, now < r.set.limit.until
}
