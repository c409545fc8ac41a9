package hotlist

import (
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wire"
)

// Hold parks a partition in the ring of one group, because an ack left it waiting for wait, or halted
// if wait is negative.
func (l *List) Hold(tenant uuid.UUID, queue, partition, group string, wait time.Duration) {
	if wire.Unordered(partition) { // only one message is held, and the ack may have handed others back
		l.MarkGroup(tenant, queue, partition, group)
		return
	}
	if wait < 0 {
		wait = HoldMax
	}
	if q := l.queue(tenant, queue); q != nil {
		q.markGroup(partition, group, signal{kind: acked, wait: wait, now: l.now(), o: q.options()})
		if r := q.find(group); r != nil && r.ready.Load() > 0 { // the place of the lease may have been all that its share waited for
			r.wake()
		}
	}
}

// isHeld reports whether the slot is parked until a hold ends.
func (x *slot) isHeld() bool { return x.flags&held == held }

// hold parks a slot until its hold ends. It counts as having messages until a claim says otherwise.
func (s *slotSet) hold(i int32, now int64, wait time.Duration) {
	s.slots.at(i).flags &^= emptied | windowDone
	s.park(i, now+int64(min(wait, HoldMax)), held)
}

// lookAhead is how far ahead rescans at the given interval list the ends of holds. A ring turns cold if
// it goes that long without a rescan, so a ring that is not cold knows when its partitions are due.
func lookAhead(interval time.Duration) time.Duration { return 2*interval + RescanTick }

// setPause records how long the whole group stays paused or waits for its limit. Until then, a write parks its partition.
func (r *ring) setPause(left time.Duration) {
	now, until := r.queue.list.now(), int64(0)
	if left > 0 {
		until = now + int64(left)
	}
	r.pausedUntil.Store(until)
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	r.set.shortenLimit(until, now)
}

// SparesSearch reports whether the watch query should stand in for a database search that would confirm
// an empty ring. That is the case if it has just run, and the search would read many held partitions.
func (l *List) SparesSearch(tenant uuid.UUID, queue, group string) bool {
	r := l.ring(tenant, queue, group)
	return r != nil && r.held.Load() >= ManyHeld && l.now()-r.watched.Load() < int64(WatchTick*3/2)
}
