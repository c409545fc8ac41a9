package hotlist

import (
	"hash/maphash"
	"slices"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/services/internal/store"
)

// ring is the hot list of one queue and consumer group.
type ring struct {
	queue     *queue
	group     string
	batch     uint32 // pending count that ends a window early
	set       slotSet
	rescan    rescanState
	createdAt int64

	ready       atomic.Int64 // number of ready slots
	held        atomic.Int64 // number of slots that are parked for a hold
	announced   atomic.Int64 // running total of announced messages
	checkoutAt  atomic.Int64 // time of the last checkout
	emptyAt     atomic.Int64 // time of the last checkout that found nothing
	locked      atomic.Int64 // time until which a slot may be parked because of a row lock
	watched     atomic.Int64 // time of the last watch query
	moved       atomic.Int64 // last cursor move seen by the watch query, in database microseconds
	pausedUntil atomic.Int64 // end of the pause of the whole group, as the watch query last saw it
	checked     atomic.Bool  // the watch query has run for it since its last rescan
	armed       atomic.Bool  // the ring is in List.armed
	used        atomic.Bool  // set by checkouts and cleared by the idle sweep
	dropped     atomic.Bool  // the ring was removed, and later check-ins are ignored
}

func newRing(q *queue, group string) *ring {
	r := &ring{queue: q, group: group, createdAt: q.list.now(), batch: uint32(q.list.cfg.WindowBatch)}
	r.set.ring, r.set.ready = r, emptyList
	r.set.setFairness(q.fairness)
	var h maphash.Hash
	h.SetSeed(q.list.seed)
	_, _ = h.Write(q.tenant[:])
	_, _ = h.WriteString(q.queue + "\x1f" + group)
	// Rings share a few phases, so that their rescans can share statements.
	r.rescan.phase = int64(time.Duration(h.Sum64() % uint64(max(q.list.cfg.Reseed/5, phaseSpread))).Truncate(RescanTick))
	r.used.Store(true)
	r.emptyAt.Store(q.list.now()) // rings are created for a pop, so assume that one is waiting
	r.watched.Store(q.list.now())
	return r
}

// key returns the name under which the store knows the ring.
func (r *ring) key() store.HotlistRing {
	return store.HotlistRing{Tenant: r.queue.tenant, Queue: r.queue.queue, Group: r.group}
}

// wake announces that the ring may have something for the pops of its group.
func (r *ring) wake() { r.queue.list.deps.Waker.Free(r.queue.tenant, r.queue.queue, r.group) }

// mark marks a partition and reports whether that made it ready.
func (r *ring) mark(partition int32, m signal) bool {
	if slices.Contains(m.claimedBy, r.group) {
		return false
	}
	if m.kind == written {
		m.wait = time.Duration(r.pausedUntil.Load() - m.now)
	}
	s, i := &r.set, partition
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.slot(i).state
	s.mark(i, m)
	if m.kind == written && !s.slots.at(i).isHeld() {
		r.announced.Add(int64(m.count))
	}
	return was != ready && s.slots.at(i).state == ready
}

// promote calls slotSet.promote under its lock, and reports whether a partition became ready. The caller holds queue.mu.
func (r *ring) promote(partition int32, now int64, o *deferral, lease LeaseTag) bool {
	s := &r.set
	s.mu.Lock()
	defer s.mu.Unlock()
	before := r.ready.Load()
	s.freeOtherLog(partition, now)
	s.promote(partition, now, o, lease)
	return r.ready.Load() > before
}

// active reports whether the ring has had a checkout recently.
func (r *ring) active(now int64) bool {
	at := r.checkoutAt.Load()
	return at != 0 && now-at <= int64(max(r.queue.list.cfg.Reseed, waiterTimeout))
}

// hasWaiters reports whether a pop that found nothing is assumed to be still waiting.
func (r *ring) hasWaiters(now int64) bool {
	at := r.emptyAt.Load()
	return at != 0 && now-at <= int64(waiterTimeout)
}

// age returns how long the partition that is served next has been ready. Without shares, that is the oldest.
func (r *ring) age(now int64) time.Duration {
	s := &r.set
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.first()
	if i == none {
		return 0
	}
	return time.Duration(max(now-s.slots.at(i).at, 0))
}

// counts returns the number of slots in each state. Idle slots are not counted.
func (r *ring) counts() [states]int {
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	n := r.set.count
	n[idle] = 0
	return n
}

// unclaimed returns the number of slots that are checked out, or ready in a share that is not held.
func (r *ring) unclaimed() int {
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	return int(r.ready.Load()) + r.set.count[inflight]
}

func (r *ring) shareCount() int {
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	if r.set.shares == nil {
		return 0
	}
	return len(r.set.shares.byName)
}

// busy reports whether any slot is not idle.
func (r *ring) busy() bool {
	n := r.counts()
	return n[ready]+n[wheel]+n[inflight] > 0
}

// turnWheel makes the due slots ready and appends up to wakeMax of them to partitions. next is the
// time at which the next slot is due, or never if the wheel is empty.
func (r *ring) turnWheel(now int64, partitions []int32) (next int64, due []int32) {
	s := &r.set
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drain(now, func(i int32) {
		if len(partitions) < wakeMax {
			partitions = append(partitions, i)
		}
	})
	if len(s.heap) == 0 {
		return never, partitions
	}
	return s.heap[0].due, partitions
}
