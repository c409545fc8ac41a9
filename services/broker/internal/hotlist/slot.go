package hotlist

import (
	"math"
	"sync"
	"time"
)

// state is the state of a slot. The package comment describes the transitions.
type state uint8

const (
	idle state = iota
	ready
	wheel
	inflight
	states
)

// flags holds the flag bits of a slot.
type flags uint8

const (
	// fresh means that a signal arrived since the checkout, or since the last successful claim.
	fresh flags = 1 << iota
	// emptied means that the last successful claim reached the partition's last offset.
	emptied
	// windowDone means that the messages left by that claim have completed their window.
	windowDone
	// leased means that the slot is parked because of a lease or a row lock.
	leased
	// deferred means that the slot is parked because of the queue's deferral.
	deferred
	// promoted means that a lease ended while the slot was checked out.
	promoted
	// untilSignal means that the slot is parked although new messages could be claimed, as in an unordered log.
	untilSignal

	// held means that the slot is parked because of a retry delay, a halt or a pause. It shares two
	// bits, which keeps a slot small. As with a lease, Promote unparks it.
	held = leased | deferred
)

const none = -1 // no slot

// slot is the state of one partition in one ring. Keep it at 24 bytes.
type slot struct {
	at         int64  // due time on the wheel; otherwise the time it entered its state
	prev, next int32  // links of the ready list; see also setLease
	pending    uint32 // messages signalled since the checkout, or left by its claim
	state      state
	flags      flags
}

func (x *slot) is(f flags) bool { return x.flags&f != 0 }

// signalTimes is the extra state of a slot in a queue with a deferral.
type signalTimes struct {
	first int64 // first signal since the last successful claim, or 0
	last  int64 // most recent signal of any kind
}

// slotSet holds the slots of a ring, by partition number.
type slotSet struct {
	// mu protects all mutable fields. It is taken after queue.mu and before List.timerMu.
	mu          sync.Mutex
	ring        *ring
	slots       vector[slot]
	signalTimes vector[signalTimes]
	ready       readyList // unused if the queue has shares
	shares      *shares   // nil without a fairnessSeparator
	count       [states]int
	heap        heap
	limit       groupLimit
}

func (s *slotSet) slot(i int32) *slot {
	s.slots.extend(i + 1)
	return s.slots.at(i)
}

// times returns the signal times of a slot, or nil if its queue has no deferral.
func (s *slotSet) times(i int32, o *deferral) *signalTimes {
	if !o.defers() {
		return nil
	}
	s.signalTimes.extend(i + 1)
	return s.signalTimes.at(i)
}

// leave takes a slot out of its current state. A heap entry stays behind and is dropped lazily.
func (s *slotSet) leave(i int32) {
	x := s.slots.at(i)
	s.count[x.state]--
	if x.state == ready {
		s.unlink(i)
	}
	if x.isHeld() {
		s.ring.held.Add(-1)
	}
	x.flags &^= leased | deferred | untilSignal
}

func (s *slotSet) enter(x *slot, to state, at int64) {
	x.state, x.at = to, at
	s.count[to]++
}

// park puts a slot on the wheel. why is leased, deferred, held, untilSignal or 0.
func (s *slotSet) park(i int32, due int64, why flags) {
	x := s.slots.at(i)
	s.leave(i)
	s.enter(x, wheel, due)
	x.flags |= why
	x.setLease(UnknownLease)
	if why == held {
		s.ring.held.Add(1)
	}
	if len(s.heap) > 2*s.count[wheel]+64 {
		s.heap.prune(s.parked)
	}
	s.heap.push(heapEntry{due, i})
	s.ring.arm(due)
}

// parked reports whether a heap entry is still current.
func (s *slotSet) parked(v heapEntry) bool {
	x := s.slots.at(v.partition)
	return x.state == wheel && x.at == v.due
}

// clear makes a slot idle.
func (s *slotSet) clear(i int32) {
	x := s.slots.at(i)
	s.leave(i)
	if s.shares != nil {
		s.shares.part(i)
	}
	*x = slot{}
	s.enter(x, idle, 0)
	if i < s.signalTimes.n {
		*s.signalTimes.at(i) = signalTimes{}
	}
}

// signal reports that a partition has messages.
type signal struct {
	kind  kind
	count uint32
	wait  time.Duration // how long the partition is held, if that is known
	now   int64
	o     *deferral
	// claimedBy lists the groups that claimed from the partition in the transaction of the write.
	claimedBy []string
}

type kind uint8

const (
	written kind = iota // messages were written
	row                 // a rescan or the watch query returned the partition
	moved               // the cursor moved back, or a lease ended with unsettled messages
	acked               // an ack left the partition waiting or halted
)

// mark applies a signal to a slot.
func (s *slotSet) mark(i int32, m signal) {
	x := s.slot(i)
	s.activate(i)
	before := x.pending
	x.pending = add(x.pending, m.count)
	x.flags |= fresh
	if t := s.times(i, m.o); t != nil {
		t.last = m.now
		if m.kind == written && t.first == 0 {
			t.first = m.now
		}
	}
	if m.kind == moved || m.kind == acked {
		s.shortenLimit(0, m.now) // allowance may have been given back
		s.leaseEnded(i, m.now)
	}
	switch {
	case m.kind == acked && x.state != inflight:
		s.hold(i, m.now, m.wait)
	case m.wait > 0 && (x.state == idle || x.state == wheel && m.kind != written):
		s.hold(i, m.now, m.wait)
	case m.kind == moved, m.kind == acked, m.kind == row && x.isHeld():
		s.free(i, m.now)
	case x.isHeld():
	case x.state == idle && m.kind == row:
		s.append(i, m.now)
	case x.state == idle:
		s.place(i, m.now, m.o)
	case x.is(untilSignal):
		s.advance(i, m.now, m.o)
	case x.state == wheel && m.o.windowed() && before < s.ring.batch && x.pending >= s.ring.batch:
		s.append(i, m.now)
	}
}

// free makes a slot ready even if it is parked. A checked-out slot becomes ready at its check-in.
func (s *slotSet) free(i int32, now int64) {
	x := s.slots.at(i)
	x.flags &^= emptied | windowDone
	switch x.state {
	case idle, wheel:
		s.append(i, now)
	case inflight:
		x.flags |= promoted
	}
}

// place makes a fresh slot ready, or parks it until the queue's deferral ends. If the time of the
// first signal is unknown, the slot becomes ready and SQL applies the deferral.
func (s *slotSet) place(i int32, now int64, o *deferral) {
	x := s.slots.at(i)
	due := int64(math.MinInt64)
	if t := s.times(i, o); t != nil && t.first != 0 {
		switch {
		case o.delay > 0:
			due = t.first + o.delay + int64(Grace)
		case x.pending < s.ring.batch:
			due = t.first + o.window
		}
	}
	if due <= now {
		s.append(i, now)
		return
	}
	s.park(i, due, deferred)
}

// advance is like place for a slot that is parked until a signal, and never makes it due later.
func (s *slotSet) advance(i int32, now int64, o *deferral) {
	x := s.slots.at(i)
	due := x.at
	if s.place(i, now, o); x.state == wheel {
		s.park(i, min(due, x.at), untilSignal)
	}
}

// released reports whether the window of a slot has ended, so that SQL can skip it.
func (s *slotSet) released(i int32, now int64, o *deferral) bool {
	if !o.windowed() || !o.trusted(now) {
		return false
	}
	x, t := s.slots.at(i), s.times(i, o)
	return x.is(windowDone) || x.pending >= s.ring.batch || t.first != 0 && t.first+o.window <= now
}

// promote handles the end of a lease whose whole batch was settled.
func (s *slotSet) promote(i int32, now int64, o *deferral, lease LeaseTag) {
	x := s.slot(i)
	s.leaseEnded(i, now)
	switch {
	case x.state == inflight:
		x.flags |= promoted
	case x.state == ready && x.is(emptied) && !x.is(fresh) && x.leasedUnder(lease):
		s.clear(i)
	case x.state != wheel || !x.is(leased):
	case !x.is(emptied):
		s.append(i, now)
	case x.is(fresh):
		s.place(i, now, o)
	case x.leasedUnder(lease):
		s.clear(i)
	}
}

// drain makes the due slots of the wheel ready, and calls note for each unless it is nil.
func (s *slotSet) drain(now int64, note func(i int32)) {
	for len(s.heap) > 0 && (s.heap[0].due <= now || !s.parked(s.heap[0])) {
		v := s.heap.pop()
		if !s.parked(v) {
			continue
		}
		s.append(v.partition, now)
		if note != nil {
			note(v.partition)
		}
	}
}

// release makes ready all slots that were parked for a deferral that has since changed.
func (s *slotSet) release(now int64) {
	for i := range s.slots.n {
		if x := s.slots.at(i); x.state == wheel && !x.is(leased) {
			s.append(i, now)
		}
	}
}

func add(a, b uint32) uint32 {
	if a > math.MaxUint32-b {
		return math.MaxUint32
	}
	return a + b
}

// within clamps d to the range from low to high.
func within(d, low, high time.Duration) time.Duration { return max(low, min(d, high)) }
