package hotlist

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// queue holds the state that the groups of a queue share: the partition table and the settings.
type queue struct {
	key
	list   *List
	serial uint32 // distinguishes this queue in idIndex, also from dropped queues
	used   atomic.Bool
	config atomic.Pointer[deferral]

	// mu protects table, rings and fairness. It is taken after List.mu, and before slotSet.mu and
	// rescanState.mu.
	mu       sync.RWMutex
	table    table
	rings    []*ring
	fairness queues.Fairness
}

func newQueue(l *List, k key, serial uint32) *queue {
	q := &queue{key: k, list: l, serial: serial, table: newTable(l.seed)}
	q.config.Store(&deferral{})
	q.used.Store(true)
	return q
}

func (q *queue) options() *deferral { return q.config.Load() }

func (q *queue) find(group string) *ring {
	q.mu.RLock()
	defer q.mu.RUnlock()
	return q.findLocked(group)
}

func (q *queue) findLocked(group string) *ring {
	for _, r := range q.rings {
		if r.group == group {
			return r
		}
	}
	return nil
}

func (q *queue) ensure(group string) *ring {
	q.mu.Lock()
	defer q.mu.Unlock()
	if r := q.findLocked(group); r != nil {
		return r
	}
	r := newRing(q, strings.Clone(group))
	q.rings = append(q.rings, r)
	return r
}

func (q *queue) appendRings(rs []*ring) []*ring {
	q.mu.RLock()
	defer q.mu.RUnlock()
	return append(rs, q.rings...)
}

// mark marks a partition in every ring, or requests their rescans if the table is full.
func (q *queue) mark(partition string, m signal) {
	q.used.Store(true)
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range q.rings {
		if number, ok := q.intern(partition); ok {
			r.mark(number, m)
		} else {
			r.rescan.request()
		}
	}
}

// markGroup marks a partition in the ring of one group, if that ring exists.
func (q *queue) markGroup(partition, group string, m signal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	r := q.findLocked(group)
	if r == nil {
		return
	}
	if partition, ok := q.intern(partition); ok {
		r.mark(partition, m)
	} else {
		r.rescan.request()
	}
}

// intern returns the number of a partition, assigning one if necessary. It returns false if the
// table is full. The caller holds q.mu for writing.
func (q *queue) intern(partition string) (int32, bool) {
	number, ok := q.table.lookup(partition)
	if !ok && q.table.used < q.list.limits.partitions {
		number, ok = q.table.insert(strings.Clone(partition)), true
	}
	return number, ok
}

// requestRescan requests a rescan of every ring.
func (q *queue) requestRescan() {
	q.used.Store(true)
	for _, r := range q.appendRings(nil) {
		r.rescan.request()
	}
	wakeup.Send(q.list.rescanKick)
}

// requestRepair requests a repair of the ring of a group whose cursors have moved.
func (q *queue) requestRepair(group string) {
	q.used.Store(true)
	if r := q.find(group); r != nil {
		r.endHolds()
		r.rescan.requestRepair()
		wakeup.Send(q.list.rescanKick)
	}
}

// promote handles the end of a lease, provided that the partition still has the given id. Holding
// q.mu keeps its number from being reassigned.
func (q *queue) promote(partition int32, id uuid.UUID, group string, lease LeaseTag) {
	q.mu.RLock()
	if q.table.id(partition) != id {
		q.mu.RUnlock()
		return
	}
	r := q.findLocked(group)
	ready := r != nil && r.promote(partition, q.list.now(), q.options(), lease)
	q.mu.RUnlock()
	if ready {
		r.wake()
	}
}

// drained is List.Drained for a partition that may have the given number.
func (q *queue) drained(partition int32, id uuid.UUID, group string) bool {
	q.mu.RLock()
	defer q.mu.RUnlock()
	r := q.findLocked(group)
	if r == nil || q.table.id(partition) != id || r.ready.Load() > 0 {
		return false
	}
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	x := r.set.slot(partition)
	return x.is(emptied) && !x.is(fresh)
}

// idBinding associates a partition number with its name and id.
type idBinding struct {
	partition int32
	name      string
	id        uuid.UUID
}

// recordIDs stores the ids of partitions. It skips a binding whose number has been reassigned to
// another name. It modifies bindings.
func (q *queue) recordIDs(bindings []idBinding) {
	if q.hasIDs(bindings) {
		return
	}
	old := make([]uuid.UUID, len(bindings))
	q.mu.Lock()
	for i := range bindings {
		n := &bindings[i]
		if q.table.name(n.partition) != n.name || q.table.id(n.partition) == n.id {
			n.id = uuid.Nil
			continue
		}
		old[i] = q.table.id(n.partition)
		q.table.setID(n.partition, n.id)
	}
	q.mu.Unlock()
	for i, n := range bindings {
		if n.id == uuid.Nil {
			continue
		}
		if old[i] != uuid.Nil {
			q.list.byID.remove(old[i], q.serial, n.partition)
		}
		q.list.byID.add(n.id, q.serial, n.partition)
	}
}

func (q *queue) hasIDs(bindings []idBinding) bool {
	q.mu.RLock()
	defer q.mu.RUnlock()
	for _, n := range bindings {
		if q.table.id(n.partition) != n.id {
			return false
		}
	}
	return true
}

// drop marks all rings as dropped and empties the table. It returns the ids by partition number.
func (q *queue) drop() vector[uuid.UUID] {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range q.rings {
		r.dropped.Store(true)
	}
	q.rings = nil
	ids := q.table.ids
	q.table = newTable(q.table.seed)
	return ids
}

func (q *queue) dropGroup(group string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rings = slices.DeleteFunc(q.rings, func(r *ring) bool {
		if r.group != group {
			return false
		}
		r.dropped.Store(true)
		return true
	})
}
