package hotlist

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
)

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
	kick chan struct{}
	// mu protects rings and done. No lock is taken under it.
	mu    sync.Mutex
	rings map[*ring]struct{}
	done  chan struct{} // closed when the check of these rings has ended
}

// CheckLeases asks the database whether the leases of a group have ended without a hint, as they do
// with queen.ack. Those partitions become ready, which wakes pops. The returned channel is closed after
// that. It is nil, and nothing is asked, if no leased partition has further messages.
func (l *List) CheckLeases(tenant uuid.UUID, queue, group string) <-chan struct{} {
	q := l.queue(tenant, queue)
	if q == nil {
		return nil
	}
	r := q.find(group)
	if r == nil || len(r.appendLeased(nil, 1)) == 0 {
		return nil
	}
	c := &l.leaseChecks
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rings == nil {
		c.rings, c.done = make(map[*ring]struct{}), make(chan struct{})
		kick(c.kick)
	}
	c.rings[r] = struct{}{}
	return c.done
}

// leaseLoop runs the requested lease checks, one at a time.
func (l *List) leaseLoop(ctx context.Context) {
	for misses := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-l.leaseChecks.kick:
		}
		if l.checkLeases(ctx) {
			misses = 0
		} else if misses++; misses >= leaseCheckMisses {
			lifecycle.Sleep(ctx, leaseCheckPause)
		}
	}
}

// checkLeases serves all requests with one query, and reports whether it unparked a partition.
func (l *List) checkLeases(ctx context.Context) (found bool) {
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
		return false
	}
	keys := make([]store.LaneGroup, len(slots))
	for i, s := range slots {
		keys[i] = store.LaneGroup{Tenant: s.ring.queue.tenant, Queue: s.ring.queue.queue, Partition: s.name, Group: s.ring.group}
	}
	ctx, cancel := context.WithTimeout(ctx, leaseCheckTimeout)
	defer cancel()
	unleased, err := l.deps.Store.HotlistUnleased(ctx, keys)
	if err != nil { // the wheel unparks the partitions within LeaseParkMax
		l.deps.Logger.DebugContext(ctx, "lease check failed", slog.String(logging.KeyComponent, component), logging.Err(err))
	}
	for _, i := range unleased {
		found = slots[i].unpark() || found
	}
	return found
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
	first := int(r.turn.Load())
	for n := 0; n < len(r.shards) && len(slots) < limit; n++ {
		s := &r.shards[(first+n)%len(r.shards)]
		s.mu.Lock()
		s.heap.visit(0, r.queue.list.now()+int64(LeaseParkMax), func(v heapEntry) bool {
			if x := s.slots.at(v.partition); s.parked(v) && x.flags&held == leased && (!x.is(emptied) || x.is(fresh)) {
				partition := s.partition(v.partition)
				slots = append(slots, leasedSlot{r, r.queue.table.name(partition), partition, v.due})
			}
			return len(slots) < limit
		})
		s.mu.Unlock()
	}
	return slots
}

// unpark has the effect of the missing hint, unless the slot has moved since it was listed.
func (v *leasedSlot) unpark() bool {
	q := v.ring.queue
	s, i := v.ring.shardOf(v.partition)
	s.mu.Lock()
	x := s.slots.at(i)
	same := !v.ring.dropped.Load() && s.parked(heapEntry{v.due, i}) && x.flags&held == leased
	if same {
		s.promote(i, q.list.now(), q.options(), CurrentLease)
	}
	isReady := same && x.state == ready
	s.mu.Unlock()
	if isReady {
		q.list.deps.Waker.Free(q.tenant, q.queue, v.ring.group)
	}
	return same
}
