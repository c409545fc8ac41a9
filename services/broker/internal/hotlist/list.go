package hotlist

import (
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// key identifies a queue.
type key struct {
	tenant uuid.UUID
	queue  string
}

// List is the hot list of one broker. It is safe for concurrent use.
// The wheel and background rescans need Run to be running. The owner polls with Watch and RunLeaseCheck.
type List struct {
	cfg       config.Hotlist
	deps      Deps
	limits    limits
	idleSweep time.Duration
	start     time.Time
	seed      maphash.Seed
	metrics   *metrics
	byID      idIndex
	stats     rescanStats

	leaseChecks leaseChecks
	known       knownPushes

	// mu protects queues, serial and last. It is taken before queue.mu.
	mu     sync.RWMutex
	queues map[key]*queue
	serial map[uint32]*queue
	last   uint32 // the most recently assigned serial number

	timerKick  chan struct{} // signals timerLoop that nextTick moved
	rescanKick chan struct{} // signals rescanLoop that a rescan or a settings reload is due

	// timerMu protects armed. It may be taken under slotSet.mu, and no lock is taken under
	// it.
	timerMu sync.Mutex
	armed   []*ring // rings with parked slots

	nextTick atomic.Int64 // time of the next tick, or 0 if none is scheduled
}

// New builds an empty List.
func New(cfg config.Hotlist, deps Deps) *List {
	if deps.Now == nil {
		deps.Now = time.Now
	}
	l := &List{
		cfg: cfg, deps: deps, limits: limits{PageSize, MaxPages, MaxPartitions}, idleSweep: idleSweep, start: deps.Now(), seed: maphash.MakeSeed(),
		queues: make(map[key]*queue), serial: make(map[uint32]*queue),
		timerKick: make(chan struct{}, 1), rescanKick: make(chan struct{}, 1), leaseChecks: leaseChecks{kick: make(chan struct{}, 1)},
	}
	l.metrics = newMetrics(deps.Meter, l)
	return l
}

// now returns the nanoseconds since the list was created. It is never 0, which means unset.
func (l *List) now() int64 { return l.at(l.deps.Now()) }

func (l *List) at(t time.Time) int64 { return max(int64(t.Sub(l.start)), 0) + 1 }

func (l *List) queue(tenant uuid.UUID, name string) *queue {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.queues[key{tenant, name}]
}

// ring returns the ring of a group, or nil.
func (l *List) ring(tenant uuid.UUID, queue, group string) *ring {
	if q := l.queue(tenant, queue); q != nil {
		return q.find(group)
	}
	return nil
}

// all returns a snapshot of the queues.
func (l *List) all() []*queue {
	l.mu.RLock()
	defer l.mu.RUnlock()
	qs := make([]*queue, 0, len(l.queues))
	for _, q := range l.queues {
		qs = append(qs, q)
	}
	return qs
}

// rings returns a snapshot of the rings.
func (l *List) rings() []*ring {
	var rs []*ring
	for _, q := range l.all() {
		rs = q.appendRings(rs)
	}
	return rs
}

// Mark marks a partition in every group except those in claimedBy, whose claims have seen the messages, and wakes
// pops. An empty partition means that the partition is unknown, and requests a rescan of all rings of the queue.
func (l *List) Mark(tenant uuid.UUID, queue, partition string, count int, claimedBy ...string) {
	if q := l.queue(tenant, queue); q != nil {
		if partition == "" {
			q.requestRescan()
		} else {
			q.mark(partition, signal{kind: written, count: frames(count), now: l.now(), o: q.options(), claimedBy: claimedBy})
		}
	}
	l.deps.Waker.Wake(tenant, queue, partition)
}

// MarkGroup marks a partition in one group, after its cursor moved back or its lease ended with
// unsettled messages. An empty partition means that all cursors of the group moved, and requests a
// repair of its ring.
func (l *List) MarkGroup(tenant uuid.UUID, queue, partition, group string) {
	if q := l.queue(tenant, queue); q != nil {
		if partition == "" {
			q.requestRepair(group)
		} else {
			q.markGroup(partition, group, signal{kind: moved, now: l.now(), o: q.options()})
		}
	}
	l.deps.Waker.Wake(tenant, queue, partition)
}

// Promote unparks a partition after a lease ended with its whole batch settled.
func (l *List) Promote(partition uuid.UUID, group string, lease LeaseTag) {
	l.locate(partition, func(q *queue, number int32) { q.promote(number, partition, group, lease) })
}

// locate calls f for each place that may hold a partition. f must confirm its id.
func (l *List) locate(partition uuid.UUID, f func(q *queue, number int32)) {
	var few [4]location
	for _, p := range l.byID.find(partition, few[:0]) {
		l.mu.RLock()
		q := l.serial[p.queue]
		l.mu.RUnlock()
		if q != nil {
			f(q, p.partition)
		}
	}
}

// Drained reports whether a group is known to have no messages beyond its lease on a partition, neither there nor in
// a ready partition of the same queue.
func (l *List) Drained(partition uuid.UUID, group string) (drained bool) {
	l.locate(partition, func(q *queue, number int32) { drained = drained || q.drained(number, partition, group) })
	return drained
}

// Ready returns how many partitions of a group are ready, or 0 while it waits for its limits.
func (l *List) Ready(tenant uuid.UUID, queue, group string) int {
	r := l.ring(tenant, queue, group)
	if r == nil {
		return 0
	}
	if _, waits := r.limitState(); waits {
		return 0
	}
	return int(r.ready.Load())
}

// Unclaimed returns how many partitions of a group are ready or checked out.
func (l *List) Unclaimed(tenant uuid.UUID, queue, group string) int {
	r := l.ring(tenant, queue, group)
	if r == nil {
		return 0
	}
	return r.unclaimed()
}

// Unsettled reports whether partitions of a group may become ready shortly without a write. That is the case while
// some are checked out or were just found locked by another transaction, and until the ring is repaired after a seek.
func (l *List) Unsettled(tenant uuid.UUID, queue, group string) bool {
	r := l.ring(tenant, queue, group)
	if r == nil {
		return false
	}
	if _, waits := r.limitState(); waits {
		return false
	}
	return r.unclaimed() > 0 || l.now() <= r.locked.Load() || r.rescan.awaitsRepair()
}

// Announced returns a running total of the messages announced to a group, including those that were
// claimed since. Only the difference between two calls is meaningful. ok is false if the group has
// no ring.
func (l *List) Announced(tenant uuid.UUID, queue, group string) (n int64, ok bool) {
	r := l.ring(tenant, queue, group)
	if r == nil {
		return 0, false
	}
	return r.announced.Load(), true
}

// Oldest returns how long the oldest ready partition has been waiting, and how many are ready. Rings without recent
// pops or with a limit are excluded, because their backlog does not show how well consumers are being served.
func (l *List) Oldest() (oldestReady time.Duration, ready int) {
	now := l.now()
	for _, r := range l.rings() {
		limited, _ := r.limitState()
		if n := int(r.ready.Load()); n > 0 && r.active(now) && !limited {
			ready += n
			oldestReady = max(oldestReady, r.age(now))
		}
	}
	return oldestReady, ready
}

// DropQueue removes a queue.
func (l *List) DropQueue(tenant uuid.UUID, queue string) {
	l.drop(key{tenant, queue}, nil)
}

// Reset removes all queues, so that the next pops search the database.
func (l *List) Reset() {
	for _, q := range l.all() {
		l.drop(q.key, nil)
	}
}

// drop removes a queue if may is nil or returns true for it.
func (l *List) drop(k key, may func(q *queue) bool) {
	l.mu.Lock()
	q := l.queues[k]
	if q == nil || may != nil && !may(q) {
		l.mu.Unlock()
		return
	}
	delete(l.queues, k)
	delete(l.serial, q.serial)
	l.mu.Unlock()
	ids := q.drop()
	for partition := range ids.n {
		if id := *ids.at(partition); id != uuid.Nil {
			l.byID.remove(id, q.serial, partition)
		}
	}
}

// DropGroup removes a group from a queue, or from all of the tenant's queues if queue is empty.
func (l *List) DropGroup(tenant uuid.UUID, queue, group string) {
	for _, q := range l.all() {
		if q.tenant == tenant && (queue == "" || q.queue == queue) {
			q.dropGroup(group)
		}
	}
}

// DropUnused removes the ring of a group whose claims now go to another broker. It would otherwise fill up
// with partitions that are long drained.
func (l *List) DropUnused(tenant uuid.UUID, queue, group string) {
	if r := l.ring(tenant, queue, group); r != nil && l.now()-max(r.checkoutAt.Load(), r.createdAt) > int64(waiterTimeout) {
		r.queue.dropGroup(group)
	}
}

// Changed invalidates the settings of a queue. SQL applies the window until they are reloaded.
func (l *List) Changed(tenant uuid.UUID, queue string) {
	if q := l.queue(tenant, queue); q != nil {
		q.invalidateSettings()
		wakeup.Send(l.rescanKick)
	}
}

// ensure returns the ring of a group, creating and registering it if necessary.
func (l *List) ensure(tenant uuid.UUID, name, group string) *ring {
	k := key{tenant, name}
	q := l.queue(tenant, name)
	if q != nil {
		if r := q.find(group); r != nil {
			return r
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if q = l.queues[k]; q == nil {
		k.queue = strings.Clone(name)
		for l.last++; l.last == 0 || l.serial[l.last] != nil; l.last++ {
			continue // the counter wrapped around
		}
		q = newQueue(l, k, l.last)
		l.queues[k], l.serial[q.serial] = q, q
	}
	return q.ensure(group)
}

func frames(count int) uint32 { return uint32(max(0, min(count, 1<<31))) }
