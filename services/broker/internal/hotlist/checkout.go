package hotlist

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wire"
)

// State is the outcome of a checkout.
type State int

// The outcomes of a checkout.
const (
	// Unknown means that the group has no ring. The caller pops through SQL, which registers a new
	// group, and then calls Reseed.
	Unknown State = iota
	// Cold means that the ring is empty but may be incomplete. The caller calls Reseed first.
	Cold
	// Empty means that no partition is ready, or that the group's limits allow no claim.
	Empty
	// Served means that the checkout holds candidates.
	Served
)

// String returns the name of the state.
func (s State) String() string { return [...]string{"unknown", "cold", "empty", "served"}[s] }

// Kind is the outcome of a claim for one candidate.
type Kind int

// The kinds of Result. A candidate that the claim did not reach has no Result.
const (
	// Took means that messages were leased.
	Took Kind = iota
	// TookAutoAck means that messages were delivered and acknowledged.
	TookAutoAck
	// Nothing means that the partition had no messages and was not leased.
	Nothing
	// Leased means that another consumer holds a lease, or messages are hidden, until Result.Until.
	Leased
	// Locked means that another transaction held the row lock.
	Locked
	// Delayed means that delayedProcessing or windowBuffer hides the next message until
	// Result.Until.
	Delayed
	// Held means that the partition waits, is paused, halted or at a rate limit until Result.Until, which is zero
	// if the hold has no end.
	Held
	// ShareWaits is like Held for all partitions of its share, which has used its rate.
	ShareWaits
	// ShareFull is like ShareWaits, but the end of any lease in the share ends the hold too.
	ShareFull
	// More means that an unordered log has delivered, and has further messages for the next claim.
	More
	// Assigned means that an unordered log has nothing to claim until Result.Until or the next write.
	Assigned
)

// Result is the result of a claim for one candidate.
type Result struct {
	Partition   string
	PartitionID uuid.UUID // uuid.Nil if unknown
	Kind        Kind
	Until       time.Time // not set for TookAutoAck, Nothing, Locked and More
	Lease       LeaseTag  // set for Took
	// BatchEnd is the last offset served, and LastOffset is the partition's last offset. Took and
	// TookAutoAck must set both, because they determine whether messages remain.
	BatchEnd, LastOffset int64
	Count                int // number of messages claimed
}

// Checkout holds the candidate partitions of one pop. It is not safe for concurrent use, and must be returned or
// abandoned.
type Checkout struct {
	ring    *ring
	names   []string
	ids     []uuid.UUID
	taken   []taken // nil after Return or Abandon
	pending int     // messages that the candidates are known to have
	skip    bool
	at      int64 // when it was made
	limit   *claimLimit
}

// taken records the state of a slot at the time it was checked out.
type taken struct {
	since     int64
	first     int64
	partition int32
	pending   uint32
	fresh     flags // only the fresh bit
	pushed    bool  // the slot was idle, and was taken for a Push
	result    int16 // index of its Result, or none
}

// resultIn returns the partition's result, or nil. results is nil if the checkout was abandoned.
func (t *taken) resultIn(results []Result) *Result {
	if t.result == none || results == nil {
		return nil
	}
	return &results[t.result]
}

// Push is a write that has not committed yet, and that a claim in the same transaction will see.
type Push struct {
	Partition string
	Count     int
}

// Checkout takes up to k ready partitions, and stops early once their pending messages cover batch. If they do not, it
// goes on with the idle partitions among pushes, and removes from that list what it has examined. pushes may be nil.
// Checkout returns a non-nil Checkout only with the state Served.
func (l *List) Checkout(tenant uuid.UUID, queue, group string, k, batch int, pushes *[]Push) (*Checkout, State) {
	r := l.ring(tenant, queue, group)
	if r == nil {
		return nil, Unknown
	}
	now := l.now()
	cold := r.use(now)
	c := &Checkout{ring: r, at: now}
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	if r.dropped.Load() {
		return nil, Unknown
	}
	if c.collect(max(1, k), max(1, batch), now, pushes); len(c.taken) == 0 {
		return nil, r.emptyState(now, cold)
	}
	return c, Served
}

// Peek returns the state that Checkout would, and counts as a use of the ring like it.
func (l *List) Peek(tenant uuid.UUID, queue, group string) State {
	r := l.ring(tenant, queue, group)
	if r == nil {
		return Unknown
	}
	now := l.now()
	cold := r.use(now)
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	if r.set.drain(now, nil); r.set.first() == none || r.set.blocked(now) {
		return r.emptyState(now, cold)
	}
	return Served
}

// use records that a pop looks at the ring, and reports whether the ring may be incomplete. Call it before looking
// for partitions. Otherwise a rescan that finished in between could make a ring that it just filled appear empty.
func (r *ring) use(now int64) (cold bool) {
	r.checkoutAt.Store(now)
	r.used.Store(true)
	r.queue.used.Store(true)
	return r.rescan.cold(now, r.watched.Load(), r.queue.list.cfg.Reseed)
}

// emptyState records that a checkout found nothing, and returns the state to report.
func (r *ring) emptyState(now int64, cold bool) State {
	r.emptyAt.Store(now)
	if cold {
		return Cold
	}
	return Empty
}

// collect takes the candidates. The caller holds queue.mu for writing.
func (c *Checkout) collect(k, batch int, now int64, pushes *[]Push) {
	s, q := &c.ring.set, c.ring.queue
	o := q.options()
	wantsMore := func() bool { return len(c.taken) < k && c.pending < batch }
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.drain(now, nil); s.blocked(now) {
		return
	}
	for i := s.first(); i != none && wantsMore(); i = s.first() {
		free := s.released(i, now, o)
		if len(c.taken) > 0 && free != c.skip {
			return // one claim has one SkipWindow
		}
		c.skip = free
		c.add(i, now, o)
	}
	if pushes == nil || o.defers() || c.ring.pausedUntil.Load() > now {
		return
	}
	for ; len(*pushes) > 0 && wantsMore(); *pushes = (*pushes)[1:] {
		push := (*pushes)[0]
		if i, ok := q.intern(push.Partition); ok && s.slot(i).state == idle {
			c.add(i, now, o)
			c.pending += push.Count
		}
	}
}

// add checks out a slot. The caller holds queue.mu and slotSet.mu.
func (c *Checkout) add(i int32, now int64, o *deferral) {
	s, table := &c.ring.set, &c.ring.queue.table
	x := s.slots.at(i)
	t := taken{since: x.at, partition: i, pending: x.pending, fresh: x.flags & fresh, pushed: x.state == idle, result: none}
	s.activate(i)
	s.leave(i)
	s.enter(x, inflight, now)
	if s.shares != nil {
		s.shares.serve(i, len(c.taken) == 0)
	}
	x.pending = 0
	x.flags &^= fresh | promoted
	if seen := s.times(i, o); seen != nil {
		t.first, seen.first = seen.first, 0
	}
	c.taken, c.names, c.ids = append(c.taken, t), append(c.names, table.name(i)), append(c.ids, table.id(i))
	if wire.Unordered(table.name(i)) {
		c.pending++ // the claim divides its batch among such candidates, so that one does not take every handler
	} else {
		c.pending += int(min(t.pending, 1<<30))
	}
}

// Partitions returns the names of the candidates, in the order in which to try them.
func (c *Checkout) Partitions() []string {
	if c == nil {
		return nil
	}
	return c.names
}

// IDs returns the ids of the candidates. An id is zero until a claim or a rescan has reported it, and may be stale.
func (c *Checkout) IDs() []uuid.UUID { return c.ids }

// OnlyPushes reports whether all candidates were taken for a Push.
func (c *Checkout) OnlyPushes() bool { return c.taken[0].pushed }

// SkipWindow reports whether the ring has already applied windowBuffer to every candidate.
func (c *Checkout) SkipWindow() bool { return c != nil && c.skip }

// Return checks the candidates back in. A candidate without a result becomes ready again. Calls
// after the first do nothing.
func (c *Checkout) Return(results []Result) {
	if c == nil || c.taken == nil {
		return
	}
	c.matchResults(results)
	c.recordIDs(results)
	if !slices.ContainsFunc(results, func(v Result) bool { return v.Kind <= TookAutoAck || v.Count > 0 }) {
		c.ring.emptyAt.Store(c.ring.queue.list.now())
		c.ring.queue.list.metrics.emptyClaims.Add(context.Background(), 1)
	}
	slices.Reverse(c.taken) // so that restored slots keep their order
	c.checkIn(results, false)
}

// Abandon makes all candidates ready again. They go to the tail of the ready list, because they may
// have caused the failure. Abandon does nothing after Return.
func (c *Checkout) Abandon() {
	if c != nil && c.taken != nil {
		c.checkIn(nil, true)
	}
}

// matchResults pairs each result with its candidate. Results usually arrive in candidate order.
func (c *Checkout) matchResults(results []Result) {
	at := 0
	for v := range results {
		for range c.names {
			i := at
			if at++; at == len(c.names) {
				at = 0
			}
			if c.names[i] == results[v].Partition {
				c.taken[i].result = int16(v)
				break
			}
		}
	}
}

// recordIDs stores the partition ids that the results carry.
func (c *Checkout) recordIDs(results []Result) {
	var few [8]idBinding
	bindings := few[:0]
	for i := range c.taken {
		t := &c.taken[i]
		if t.result != none && results[t.result].PartitionID != uuid.Nil {
			bindings = append(bindings, idBinding{t.partition, c.names[i], results[t.result].PartitionID})
		}
	}
	if len(bindings) > 0 && !c.ring.dropped.Load() {
		c.ring.queue.recordIDs(bindings)
	}
}

// checkIn applies the results. It then wakes the group, whose pops may wait for a partition or for the end of the
// checkout.
func (c *Checkout) checkIn(results []Result, abandoned bool) {
	r, s := c.ring, &c.ring.set
	l := r.queue.list
	vc := resultContext{now: l.now(), o: r.queue.options(), skipped: c.skip, began: c.at}
	s.mu.Lock()
	if !abandoned {
		s.setLimit(c.limit, c.at, vc.now)
	}
	for n := range c.taken {
		t := &c.taken[n]
		if s.shares != nil {
			s.shares.claimed(t.partition, t.resultIn(results))
		}
		switch {
		case !abandoned && t.result != none:
			vc.until = results[t.result].Until.Sub(l.deps.Now())
			s.apply(t.partition, t, &results[t.result], vc)
		case t.pushed && !s.slots.at(t.partition).is(promoted):
			s.nothing(t.partition, t, vc) // the push is announced if it has committed
		case abandoned:
			s.undoCheckOut(t.partition, t, vc.o)
			s.append(t.partition, vc.now)
		default:
			s.undoCheckOut(t.partition, t, vc.o)
			s.restore(t.partition, cmp.Or(t.since, vc.now))
		}
	}
	s.mu.Unlock()
	c.taken = nil
	r.wake()
}

// resultContext holds the conditions under which a result is applied.
type resultContext struct {
	now     int64
	began   int64 // the time of the checkout
	o       *deferral
	skipped bool          // the ring had applied the window
	until   time.Duration // time left until Result.Until
}

// undoCheckOut restores the pending count, flags and first signal time that Checkout.add cleared.
func (s *slotSet) undoCheckOut(i int32, t *taken, o *deferral) {
	x := s.slots.at(i)
	x.pending = add(x.pending, t.pending)
	x.flags |= t.fresh
	if seen := s.times(i, o); seen != nil && t.first != 0 {
		seen.first = t.first
	}
}

// apply moves a checked-out slot to the state that its result calls for.
func (s *slotSet) apply(i int32, t *taken, v *Result, vc resultContext) {
	if v.Count > 0 { // what was known before the claim is used up
		t.pending, t.first = 0, 0
	}
	switch v.Kind {
	case More:
		s.slots.at(i).flags &^= promoted
		s.append(i, vc.now)
	case Assigned:
		s.assigned(i, vc)
	case ShareWaits, ShareFull:
		s.holdShare(i, t, v, vc)
	case Took, TookAutoAck:
		s.took(i, v, vc)
	case Nothing:
		s.nothing(i, t, vc)
	case Leased:
		s.unavailable(i, t, vc, min(max(vc.until, 0)+Grace, LeaseParkMax), leased)
	case Locked:
		s.ring.locked.Store(vc.now + int64(LockPark+LockJitter))
		s.unavailable(i, t, vc, LockPark+rand.N(LockJitter), leased)
	case Delayed:
		// Cap the wait, because the delay may have changed since, and the hint for a cursor that
		// moves back may be lost.
		most := min(max(time.Duration(vc.o.delay), LeaseParkMax), s.ring.queue.list.cfg.Reseed)
		s.unavailable(i, t, vc, within(vc.until, revisitMin, most), deferred)
	case Held:
		wait := HoldMax
		if !v.Until.IsZero() {
			wait = within(vc.until, 0, HoldMax)
		}
		s.slots.at(i).flags &^= emptied | windowDone
		s.unavailable(i, t, vc, wait, held)
	}
}

// took checks in a partition from which messages were claimed.
func (s *slotSet) took(i int32, v *Result, vc resultContext) {
	x := s.slots.at(i)
	again := x.is(promoted)
	x.flags &^= emptied | windowDone | promoted
	if v.BatchEnd >= v.LastOffset {
		x.flags |= emptied
	} else if vc.skipped {
		x.flags |= windowDone
	}
	// Up to one more batch counts as pending, so that the next checkout of this partition leaves the
	// others to other pops. With a deferral, messages may be hidden, and the count drives the window.
	if !vc.o.defers() {
		x.pending = max(x.pending, frames(int(min(v.LastOffset-v.BatchEnd, int64(v.Count)))))
	}
	if v.Kind == Took {
		// A lease that ended during the checkout may be this one or an earlier one, so even a
		// drained partition is checked again.
		if again && (!x.is(emptied) || x.is(fresh)) {
			s.append(i, vc.now)
			return
		}
		pause := LeaseParkMax
		if !v.Until.IsZero() {
			pause = within(vc.until, WheelTick, LeaseParkMax)
		}
		s.park(i, vc.now+int64(pause), leased)
		x.setLease(v.Lease)
		return
	}
	switch {
	case !x.is(emptied):
		s.append(i, vc.now)
	case x.is(fresh):
		s.place(i, vc.now, vc.o)
	default:
		s.clear(i)
	}
}

// assigned checks in an unordered log whose messages are all leased, waiting or hidden.
func (s *slotSet) assigned(i int32, vc resultContext) {
	x := s.slots.at(i)
	freed := x.is(promoted) // with fresh, messages were handed back
	x.flags &^= emptied | windowDone | promoted
	s.park(i, vc.now+int64(within(vc.until, tickMin, s.ring.queue.list.cfg.Reseed)), untilSignal)
	switch {
	case x.is(fresh) && freed:
		s.append(i, vc.now)
	case x.is(fresh):
		s.advance(i, vc.now, vc.o)
	}
}

// nothing checks in a partition that had no messages. The claim disproved the signals from before
// the checkout, so only newer ones count. The partition is checked again while a deferral may still
// hide messages.
func (s *slotSet) nothing(i int32, t *taken, vc resultContext) {
	x := s.slots.at(i)
	x.flags &^= emptied | windowDone | promoted
	if x.is(fresh) {
		s.place(i, vc.now, vc.o)
		return
	}
	if seen := s.times(i, vc.o); seen != nil {
		if left := vc.o.visibleBy(seen.last) - vc.now; left > 0 {
			s.undoCheckOut(i, t, vc.o)
			seen.first = 0 // the next message starts a new window
			s.park(i, vc.now+int64(within(time.Duration(left), revisitMin, LeaseParkMax)), 0)
			return
		}
	}
	s.clear(i)
}

// unavailable checks in a partition that cannot be claimed for a while.
func (s *slotSet) unavailable(i int32, t *taken, vc resultContext, pause time.Duration, why flags) {
	x := s.slots.at(i)
	s.undoCheckOut(i, t, vc.o)
	if x.is(promoted) {
		x.flags &^= promoted
		s.append(i, vc.now)
		return
	}
	s.park(i, vc.now+int64(pause), why)
}
