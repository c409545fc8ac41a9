package hotlist

import (
	"context"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// LeaseTag is a checksum of a lease id. A peer's hint may arrive after the partition was leased again,
// so it names the lease that has ended.
type LeaseTag uint32

const (
	// UnknownLease matches no lease. Brokers of generations 5 and 6 send it.
	UnknownLease LeaseTag = 0
	// CurrentLease matches every lease. It is for an ack that this broker has just committed.
	CurrentLease LeaseTag = 2
)

// TagOf returns the tag of a lease id. All brokers must compute the same one.
func TagOf(lease string) LeaseTag {
	if lease == "" {
		return UnknownLease
	}
	return LeaseTag(crc32.ChecksumIEEE([]byte(lease)) | 1) // odd, unlike the two constants
}

// setLease records the lease of a parked slot, in a link that only ready slots need.
func (x *slot) setLease(lease LeaseTag) { x.prev = int32(lease) }

// leasedUnder reports whether lease is known to be the latest lease of the slot.
func (x *slot) leasedUnder(lease LeaseTag) bool {
	return lease == CurrentLease || lease != UnknownLease && x.state == wheel && x.prev == int32(lease)
}

// smallQueue is the most partitions that a queue may have for its rescans to share a statement.
const smallQueue = 1000

// withoutDrained completes the periodic rescans that would list nothing, with one statement for many rings. It returns the
// other rings, and all of them after a failure.
func (l *List) withoutDrained(ctx context.Context, due []*ring) (left []*ring) {
	var periodic []*ring
	for _, r := range due {
		if r.rescan.periodic() && !r.busy() {
			periodic = append(periodic, r)
		} else {
			left = append(left, r)
		}
	}
	for rings := range slices.Chunk(periodic, watchBatch) {
		if len(rings) == 1 { // it has nobody to share with
			return append(left, rings[0])
		}
		began := l.now()
		pending, err := l.pendingRings(ctx, rings)
		for i, r := range rings {
			if err != nil || slices.Contains(pending, i) {
				left = append(left, r)
			} else {
				r.emptyPass(began)
			}
		}
	}
	return left
}

func (l *List) pendingRings(ctx context.Context, rings []*ring) (positions []int, err error) {
	err = sqlcall.Holding(ctx, l.admit, func(ctx context.Context) error {
		positions, err = l.deps.Store.PendingRings(ctx, keysOf(rings), smallQueue)
		return err
	})
	return positions, err
}

func keysOf(rings []*ring) []store.HotlistRing {
	keys := make([]store.HotlistRing, len(rings))
	for i, r := range rings {
		keys[i] = r.key()
	}
	return keys
}

// periodic reports whether nothing but the time calls for the next pass.
func (w *rescanState) periodic() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seeded && !w.requested && w.running == nil && w.after == uuid.Nil
}

// emptyPass records a pass that began at a time and listed nothing.
func (r *ring) emptyPass(began int64) {
	l, w := r.queue.list, &r.rescan
	r.checked.Store(false)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running == nil && w.began < began {
		w.began, w.ended, w.stretched = began, began, 0
	}
	l.stats.pass(0, nil)
	l.metrics.reseeded(nil)
}

const (
	// leaseCheckMax limits the partitions of one lease check. The wheel unparks the others.
	leaseCheckMax = 1024
	// After leaseCheckMisses checks in a row that found nothing, each is followed by leaseCheckPause.
	// That bounds their cost where all acks go through brokers.
	leaseCheckMisses = 4
	leaseCheckPause  = 25 * time.Millisecond
	// leaseCheckTimeout bounds the query, because pops that do not wait for messages wait for it.
	leaseCheckTimeout = time.Second
)

// leaseChecks collects the requests for the next lease check.
type leaseChecks struct {
	kick   chan struct{}
	misses int // checks in a row that found nothing
	// mu protects rings and done. No lock is taken under it.
	mu    sync.Mutex
	rings map[*ring]struct{}
	done  chan struct{} // closed when the check of these rings has ended
}

// CheckLeases asks the database whether the leases of a group have ended without a hint, as they do
// with queen.ack. Those partitions become ready, which wakes pops. The returned channel is closed after
// that. It is nil, and nothing is asked, if no leased partition has further messages.
func (l *List) CheckLeases(tenant uuid.UUID, queue, group string) <-chan struct{} {
	r := l.ring(tenant, queue, group)
	if r == nil || len(r.appendLeased(nil, 1)) == 0 {
		return nil
	}
	c := &l.leaseChecks
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rings == nil {
		c.rings, c.done = make(map[*ring]struct{}), make(chan struct{})
		wakeup.Send(c.kick)
	}
	c.rings[r] = struct{}{}
	return c.done
}

// LeaseChecks receives a value for each check that is requested.
func (l *List) LeaseChecks() <-chan struct{} { return l.leaseChecks.kick }

// RunLeaseCheck runs the check that was requested. Call it once for each, from one goroutine.
func (l *List) RunLeaseCheck(ctx context.Context) error {
	c := &l.leaseChecks
	found, err := l.checkLeases(ctx)
	if found {
		c.misses = 0
	} else if c.misses++; c.misses >= leaseCheckMisses {
		lifecycle.Sleep(ctx, leaseCheckPause)
	}
	return err
}

// checkLeases serves all requests with one query, and reports whether it unparked a partition.
func (l *List) checkLeases(ctx context.Context) (found bool, err error) {
	c := &l.leaseChecks
	c.mu.Lock()
	rings, done := c.rings, c.done
	c.rings, c.done = nil, nil
	c.mu.Unlock()
	defer close(done)

	var slots []leasedSlot
	for r := range rings {
		slots = r.appendLeased(slots, len(slots)+max(leaseCheckMax/len(rings), 1))
	}
	if len(slots) == 0 {
		return false, nil
	}
	keys := make([]store.LaneGroup, len(slots))
	for i, s := range slots {
		keys[i] = store.LaneGroup{Tenant: s.ring.queue.tenant, Queue: s.ring.queue.queue, Partition: s.name, Group: s.ring.group}
	}
	ctx, cancel := context.WithTimeout(ctx, leaseCheckTimeout)
	defer cancel()
	unleased, err := l.deps.Store.HotlistUnleased(ctx, keys)
	for _, i := range unleased {
		found = slots[i].unpark() || found
	}
	return found, err // the wheel unparks the partitions within LeaseParkMax
}

// leasedSlot is a slot that is parked for a lease and has messages behind it.
type leasedSlot struct {
	ring      *ring
	name      string
	partition int32
	due       int64
}

// appendLeased appends the ring's leased slots until slots has the length limit.
func (r *ring) appendLeased(slots []leasedSlot, limit int) []leasedSlot {
	if !r.armed.Load() {
		return slots
	}
	r.queue.mu.RLock()
	defer r.queue.mu.RUnlock()
	if r.dropped.Load() {
		return slots
	}
	s := &r.set
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heap.visit(0, r.queue.list.now()+int64(LeaseParkMax), func(v heapEntry) bool {
		if x := s.slots.at(v.partition); s.parked(v) && x.flags&held == leased && (!x.is(emptied) || x.is(fresh)) {
			slots = append(slots, leasedSlot{r, r.queue.table.name(v.partition), v.partition, v.due})
		}
		return len(slots) < limit
	})
	return slots
}

// unpark has the effect of the missing hint, unless the slot has moved since it was listed.
func (v *leasedSlot) unpark() bool {
	q := v.ring.queue
	s, i := &v.ring.set, v.partition
	s.mu.Lock()
	x := s.slots.at(i)
	same := !v.ring.dropped.Load() && s.parked(heapEntry{v.due, i}) && x.flags&held == leased
	if same {
		s.promote(i, q.list.now(), q.options(), CurrentLease)
	}
	isReady := same && x.state == ready
	s.mu.Unlock()
	if isReady {
		v.ring.wake()
	}
	return same
}
