package hotlist

import (
	"math/rand/v2"
	"time"

	"github.com/google/uuid"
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
	// Empty means that no partition is ready.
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
	// Held means that the partition waits, is paused or is halted until Result.Until, which is zero
	// if the hold has no end.
	Held
)

// Result is the result of a claim for one candidate.
type Result struct {
	Partition   string
	PartitionID uuid.UUID // uuid.Nil if unknown
	Kind        Kind
	Until       time.Time // set for Took, Leased, Delayed and Held
	Lease       LeaseTag  // set for Took
	// BatchEnd is the last offset served, and LastOffset is the partition's last offset. Took and
	// TookAutoAck must set both, because they determine whether messages remain.
	BatchEnd, LastOffset int64
	Count                int // number of messages claimed
}

// Checkout holds the candidate partitions of one pop. It is not safe for concurrent use. Callers
// should defer Abandon, which does nothing after Return.
type Checkout struct {
	ring  *ring
	names []string
	skip  bool
	taken *[]taken // nil after Return or Abandon
}

// taken records the state of a slot at the time it was checked out.
type taken struct {
	since     int64
	first     int64
	partition int32
	pending   uint32
	epoch     uint16
	fresh     flags // only the fresh bit
	result    int16 // index of its Result, or none
}

// Checkout takes up to k ready partitions, and stops early once their pending messages cover batch.
// It returns a non-nil Checkout only with the state Served.
func (l *List) Checkout(tenant uuid.UUID, queue, group string, k, batch int) (*Checkout, State) {
	if l == nil {
		return nil, Unknown
	}
	q := l.queue(tenant, queue)
	if q == nil {
		return nil, Unknown
	}
	r := q.find(group)
	if r == nil {
		return nil, Unknown
	}
	now := l.now()
	r.checkoutAt.Store(now)
	r.used.Store(true)
	q.used.Store(true)
	// Read this before looking for partitions. Otherwise a rescan that finished in between could
	// make a ring that it just filled appear empty.
	cold := r.rescan.cold(now, r.watched.Load(), l.cfg.Reseed)
	if r.ready.Load() == 0 && !r.armed.Load() {
		return nil, r.emptyState(now, cold)
	}
	c := &Checkout{ring: r, taken: l.buffers.Get().(*[]taken)}
	c.collect(max(1, k), max(1, batch), now)
	if len(*c.taken) == 0 {
		c.finish()
		return nil, r.emptyState(now, cold)
	}
	c.names = make([]string, len(*c.taken))
	q.mu.RLock()
	defer q.mu.RUnlock()
	if r.dropped.Load() {
		c.finish()
		return nil, Unknown
	}
	for i := range *c.taken {
		c.names[i] = q.table.name((*c.taken)[i].partition)
	}
	return c, Served
}

// emptyState records that a checkout found nothing, and returns the state to report.
func (r *ring) emptyState(now int64, cold bool) State {
	r.emptyAt.Store(now)
	if cold {
		return Cold
	}
	return Empty
}

// collect takes partitions from the shards round-robin, a few from each per round.
func (c *Checkout) collect(k, batch int, now int64) {
	r := c.ring
	n := len(r.shards)
	o := r.queue.options()
	begin := int(r.turn.Add(1))
	pending := 0
	for round, found := 0, true; found && len(*c.taken) < k && pending < batch; round++ {
		found = false
		for i := 0; i < n && len(*c.taken) < k && pending < batch; i++ {
			s := &r.shards[(begin+i)%n]
			s.mu.Lock()
			if round == 0 {
				s.drain(now, nil)
			}
			for range max(1, k/n) {
				m, ok := s.take(c, now, o)
				if !ok {
					break
				}
				found = true
				if pending += m; len(*c.taken) >= k || pending >= batch {
					break
				}
			}
			s.mu.Unlock()
		}
	}
}

// take checks out the oldest ready partition of a shard and returns its pending count. It skips a
// partition that would need a different SkipWindow than those already taken.
func (s *shard) take(c *Checkout, now int64, o *deferral) (pending int, ok bool) {
	i := s.head
	if i == none {
		return 0, false
	}
	free := s.released(i, now, o)
	if len(*c.taken) > 0 && free != c.skip {
		return 0, false
	}
	c.skip = free
	return int(min(s.checkOut(c, i, now, o), 1<<30)), true
}

// checkOut adds a partition to c and returns its pending count.
func (s *shard) checkOut(c *Checkout, i int32, now int64, o *deferral) (pending uint32) {
	x := s.slots.at(i)
	t := taken{since: x.at, partition: s.partition(i), pending: x.pending, fresh: x.flags & fresh, result: none}
	s.leave(x)
	s.enter(x, inflight, now)
	x.epoch++
	x.pending = 0
	x.flags &^= fresh | promoted
	t.epoch = x.epoch
	if seen := s.times(i, o); seen != nil {
		t.first, seen.first = seen.first, 0
	}
	*c.taken = append(*c.taken, t)
	return t.pending
}

// Partitions returns the names of the candidates, in the order in which to try them.
func (c *Checkout) Partitions() []string {
	if c == nil {
		return nil
	}
	return c.names
}

// IDs returns the ids of the candidates, and must precede Return and Abandon. An id is zero until a claim
// or a rescan has reported it, and may be stale.
func (c *Checkout) IDs() []uuid.UUID {
	ids := make([]uuid.UUID, len(*c.taken))
	q := c.ring.queue
	q.mu.RLock()
	defer q.mu.RUnlock()
	for i := range ids {
		ids[i] = q.table.id((*c.taken)[i].partition)
	}
	return ids
}

// SkipWindow reports whether the ring has already applied windowBuffer to every candidate.
func (c *Checkout) SkipWindow() bool { return c != nil && c.skip }

// Return checks the candidates back in. A candidate without a result becomes ready again. Calls
// after the first do nothing.
func (c *Checkout) Return(results []Result) {
	if c == nil || c.taken == nil {
		return
	}
	defer c.finish()
	c.matchResults(results)
	c.recordIDs(results)
	served := false
	for i := range results {
		served = served || results[i].Kind <= TookAutoAck
	}
	if !served {
		c.ring.emptyAt.Store(c.ring.queue.list.now())
		c.ring.queue.list.metrics.emptyClaim()
	}
	ts := *c.taken
	for i := len(ts) - 1; i >= 0; i-- { // in reverse, so that restored slots keep their order
		var v *Result
		if ts[i].result != none {
			v = &results[ts[i].result]
		}
		c.checkIn(&ts[i], i, v, false)
	}
}

// Abandon makes all candidates ready again. They go to the tail of the ready list, because they may
// have caused the failure. Abandon does nothing after Return.
func (c *Checkout) Abandon() {
	if c == nil || c.taken == nil {
		return
	}
	defer c.finish()
	for i := range *c.taken {
		c.checkIn(&(*c.taken)[i], i, nil, true)
	}
}

func (c *Checkout) finish() {
	l := c.ring.queue.list
	*c.taken = (*c.taken)[:0]
	l.buffers.Put(c.taken)
	c.taken = nil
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
				(*c.taken)[i].result = int16(v)
				break
			}
		}
	}
}

// recordIDs stores the partition ids that the results carry.
func (c *Checkout) recordIDs(results []Result) {
	var few [8]idBinding
	bindings := few[:0]
	for i := range *c.taken {
		t := &(*c.taken)[i]
		if t.result != none && results[t.result].PartitionID != uuid.Nil {
			bindings = append(bindings, idBinding{t.partition, c.names[i], results[t.result].PartitionID})
		}
	}
	if len(bindings) > 0 && !c.ring.dropped.Load() {
		c.ring.queue.recordIDs(bindings)
	}
}

// checkIn applies a result, which may be nil, and wakes a pop if the partition is ready again.
func (c *Checkout) checkIn(t *taken, n int, v *Result, abandoned bool) {
	r := c.ring
	if r.dropped.Load() {
		return
	}
	l, o := r.queue.list, r.queue.options()
	now := l.now()
	s, i := r.shardOf(t.partition)
	s.mu.Lock()
	x := s.slots.at(i)
	if x.state != inflight || x.epoch != t.epoch {
		s.mu.Unlock()
		return // the checkout timed out and the slot was reclaimed
	}
	switch {
	case abandoned:
		s.undoCheckOut(i, t, o)
		s.append(i, now)
	case v == nil:
		s.undoCheckOut(i, t, o)
		s.restore(i, t.since)
	default:
		s.apply(i, t, v, resultContext{now: now, o: o, skipped: c.skip, until: v.Until.Sub(l.deps.Now())})
	}
	again := x.state == ready
	s.mu.Unlock()
	if again {
		r.queue.wake(c.names[n])
	}
}

// resultContext holds the conditions under which a result is applied.
type resultContext struct {
	now     int64
	o       *deferral
	skipped bool          // the ring had applied the window
	until   time.Duration // time left until Result.Until
}

// undoCheckOut restores the pending count, flags and first signal time that checkOut cleared.
func (s *shard) undoCheckOut(i int32, t *taken, o *deferral) {
	x := s.slots.at(i)
	x.pending = add(x.pending, t.pending)
	x.flags |= t.fresh
	if seen := s.times(i, o); seen != nil && t.first != 0 {
		seen.first = t.first
	}
}

// apply moves a checked-out slot to the state that its result calls for.
func (s *shard) apply(i int32, t *taken, v *Result, vc resultContext) {
	switch v.Kind {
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
func (s *shard) took(i int32, v *Result, vc resultContext) {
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

// nothing checks in a partition that had no messages. The claim disproved the signals from before
// the checkout, so only newer ones count. The partition is checked again while a deferral may still
// hide messages.
func (s *shard) nothing(i int32, t *taken, vc resultContext) {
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
func (s *shard) unavailable(i int32, t *taken, vc resultContext, pause time.Duration, why flags) {
	x := s.slots.at(i)
	s.undoCheckOut(i, t, vc.o)
	if x.is(promoted) {
		x.flags &^= promoted
		s.append(i, vc.now)
		return
	}
	s.park(i, vc.now+int64(pause), why)
}
