package memqueue

import (
	"context"
	"math"
	"time"

	"github.com/queenmq/queen/services/internal/wakeup"
)

// RetainFor is how long a settled message stays available to new groups, if there is room.
const RetainFor = time.Minute

// leastPause makes Run handle deadlines that are close together in one pass.
const leastPause = 20 * time.Millisecond

// Run applies the deadlines of queues that no call touches, until ctx ends.
func (s *Store) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-s.kick:
		}
		timer.Reset(s.expire())
	}
}

// expire handles a batch of due queues, and returns the time until it should be called again.
func (s *Store) expire() time.Duration {
	s.lock()
	defer s.mu.Unlock()
	for range batchSize {
		at, q := s.deadlines.first()
		switch {
		case q == nil:
			return math.MaxInt64
		case at.major > s.now:
			return max(time.Duration(at.major-s.now), leastPause)
		}
		q.catchUp()
	}
	return 0
}

// schedule records the queue's next deadline, if that has come closer. Call it after every change.
// A deadline that has moved away stays, and costs one needless catchUp.
func (q *queue) schedule() {
	due := q.collectAt()
	if at, d := q.leases.first(); d != nil {
		due = min(due, at.major)
	}
	if at, m := q.retained.first(); m != nil {
		due = min(due, at.major+int64(RetainFor))
	}
	if at, r := q.named.first(); r != nil {
		due = min(due, at.major)
	}
	if due = min(due, q.headExpiresAt()); due >= q.due {
		return
	}
	s := q.store
	s.deadlines.Remove(position{q.due, q.id})
	q.due = due
	s.deadlines.Put(position{due, q.id}, q)
	if _, first := s.deadlines.first(); first == q {
		wakeup.Send(s.kick)
	}
}

// collectAt returns when the queue is removed unless it is used again.
func (q *queue) collectAt() int64 {
	if q.declared || q.live.length > 0 || q.waiting > 0 || q.store.cfg.Idle == 0 {
		return math.MaxInt64
	}
	return q.usedAt + int64(q.store.cfg.Idle)
}

func (q *queue) headExpiresAt() int64 {
	if q.options.TTLSeconds == 0 || q.stored.length == 0 {
		return math.MaxInt64
	}
	return q.oldest().pushedAt + seconds(q.options.TTLSeconds)
}

// catchUp applies all that is due, and reports whether the queue still exists.
func (q *queue) catchUp() bool {
	s := q.store
	if q.due > s.now {
		return true
	}
	for q.headExpiresAt() <= s.now {
		m := q.oldest()
		if m.retainedAt == 0 {
			q.drops.TTL++
			s.counts.Drops.TTL++
		}
		q.discard(m)
	}
	for at, d := q.leases.first(); d != nil && at.major <= s.now; at, d = q.leases.first() {
		q.fail(d)
	}
	for at, m := q.retained.first(); m != nil && at.major+int64(RetainFor) <= s.now; at, m = q.retained.first() {
		q.discard(m)
	}
	q.collectPartitions()
	if q.collectAt() <= s.now {
		s.remove(q)
		return false
	}
	s.deadlines.Remove(position{q.due, q.id})
	q.due = math.MaxInt64
	q.schedule()
	return true
}

// collectPartitions removes the partitions that pops have named and that are empty and idle.
func (q *queue) collectPartitions() {
	now, idle := q.store.now, int64(q.store.cfg.Idle)
	for at, r := q.named.first(); r != nil && at.major <= now; at, r = q.named.first() {
		q.named.Remove(at)
		switch {
		case r.stored > 0 || r.waiting > 0:
			q.named.Put(position{now + idle, r.id}, r)
		case r.usedAt+idle > now:
			q.named.Put(position{r.usedAt + idle, r.id}, r)
		default:
			q.removePartition(r)
		}
	}
}
