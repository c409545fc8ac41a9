package hotlist

import (
	"cmp"
	"time"

	"github.com/queenmq/queen/services/internal/wire"
)

// fullRecheck, for each held partition or share of a ring, is how long a full share waits at most, but no less than
// LeaseParkMax. That bounds the claims that make up for leases which end without a hint.
const fullRecheck = 10 * time.Millisecond

// groupLimit is what a ring knows of the limits that make the claims of its group take turns. slotSet.mu protects it.
type groupLimit struct {
	exists  bool
	full    bool        // the end of a lease ends the wait
	until   int64       // when they allow the next message
	freedAt int64       // when a lease last ended
	timer   *time.Timer // wakes the group at until
}

// claimLimit is what a claim has found of them.
type claimLimit struct {
	wait time.Duration
	full bool
}

// Limit records that the claim has found limits of the group or its shares. Those of the whole group allow the next message
// after wait or, if it is full, once a lease ends. Call it before Return.
func (c *Checkout) Limit(wait time.Duration, full bool) { c.limit = &claimLimit{wait, full} }

// setLimit applies what the claim of a checkout has found. The caller holds s.mu.
func (s *slotSet) setLimit(found *claimLimit, began, now int64) {
	l := &s.limit
	if l.exists, l.full, l.until = found != nil, false, 0; found == nil {
		return
	}
	wait := found.wait
	if found.full {
		l.full, wait = true, min(wait, LeaseParkMax)
	}
	if wait <= 0 || l.full && l.freedAt >= began {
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

// leaseEnded ends the waits for a free place that a lease on a slot may have caused. The caller holds s.mu.
func (s *slotSet) leaseEnded(i int32, now int64) {
	if s.limit.freedAt = now; s.limit.full {
		s.shortenLimit(0, now)
	}
	if s.shares == nil || i >= s.shares.bySlot.n || s.shares.of(i) == nil {
		return
	}
	sh := s.shares.of(i)
	if sh.freedAt = now; sh.hold != nil && sh.hold.full {
		s.releaseShare(sh)
	}
}

// freeOtherLog gives the other log of a partition the first chance of the place that a lease has freed. Without a
// fairnessSeparator, the two are one share. The caller holds queue.mu and s.mu.
func (s *slotSet) freeOtherLog(i int32, now int64) {
	if !s.limit.exists || s.shares != nil {
		return
	}
	table := &s.ring.queue.table
	if other, ok := table.lookup(wire.OtherLog(table.name(i))); ok && (s.slot(other).isHeld() || s.slot(other).state == inflight) {
		s.free(other, now)
	}
}

// shareHold keeps a share from being served. Its partitions stay in its list, and so keep their order.
type shareHold struct {
	full  bool
	timer *time.Timer
}

// holdShare checks in a partition whose share is at a limit.
func (s *slotSet) holdShare(i int32, t *taken, v *Result, vc resultContext) {
	x, full, wait := s.slots.at(i), v.Kind == ShareFull, within(vc.until, tickMin, HoldMax)
	if full {
		wait = min(wait, max(time.Duration(s.ring.held.Load())*fullRecheck, LeaseParkMax))
	}
	x.flags &^= emptied | windowDone
	if s.shares == nil {
		s.unavailable(i, t, vc, wait, held)
		return
	}
	x.flags &^= promoted
	s.undoCheckOut(i, t, vc.o)
	if v.Count > 0 {
		s.append(i, vc.now)
	} else {
		s.restore(i, cmp.Or(t.since, vc.now))
	}
	sh := s.shares.of(i)
	if sh.hold != nil || full && sh.freedAt >= vc.began {
		return
	}
	hold := &shareHold{full: full}
	hold.timer = time.AfterFunc(wait, func() {
		s.mu.Lock()
		if sh.hold == hold {
			s.releaseShare(sh)
		}
		s.mu.Unlock()
		s.ring.wake()
	})
	sh.hold = hold
	s.ring.held.Add(1)
	s.ring.ready.Add(-int64(sh.ready))
	s.shares.update(sh)
}

// releaseShare ends the hold of a share. The caller holds s.mu.
func (s *slotSet) releaseShare(sh *share) {
	sh.hold.timer.Stop()
	sh.hold = nil
	s.ring.held.Add(-1)
	s.ring.ready.Add(int64(sh.ready))
	if s.shares != nil { // a share without slots may outlive the separator
		s.shares.update(sh)
	}
}

// releaseShares ends the holds of all shares. The caller holds s.mu.
func (s *slotSet) releaseShares() {
	if s.shares == nil {
		return
	}
	for _, sh := range s.shares.byName {
		if sh.hold != nil {
			s.releaseShare(sh)
		}
	}
}

// endHolds follows a change to the group, whose pause and limits may be gone.
func (r *ring) endHolds() {
	r.setPause(0)
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	r.set.releaseShares()
}
