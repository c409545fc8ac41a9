package hotlist

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"
)

// idleSweep is how long an unused queue is remembered. It is long, because forgetting one costs its next pop a rescan.
const idleSweep = 5 * time.Minute

func (l *List) sweepLoop(ctx context.Context) {
	every(ctx, l.idleSweep, nil, func(context.Context) time.Duration {
		l.sweep()
		return 0
	})
}

// sweep frees what has not been used since the last sweep: rings without pops, empty queues, and
// the numbers of idle partitions. All of them are rebuilt on demand.
func (l *List) sweep() {
	for _, q := range l.all() {
		rings := q.trim()
		if rings == 0 || !q.used.Swap(false) {
			l.drop(q.key, func(now *queue) bool { return now == q && q.unused() })
		}
		q.collect()
	}
}

// trim drops the rings that had no pop for a whole interval, and returns how many remain.
func (q *queue) trim() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rings = slices.DeleteFunc(q.rings, func(r *ring) bool {
		if r.used.Swap(false) || r.rescan.inProgress() || r.counts()[inflight] > 0 {
			return false
		}
		r.dropped.Store(true)
		return true
	})
	return len(q.rings)
}

// unused reports whether a queue can be dropped. That requires that it has no rings, or that it has
// not been used since the last sweep, has no running rescan, and has only idle slots.
func (q *queue) unused() bool {
	q.mu.RLock()
	defer q.mu.RUnlock()
	if len(q.rings) == 0 {
		return true
	}
	return !q.used.Load() && !slices.ContainsFunc(q.rings, func(r *ring) bool { return r.rescan.inProgress() || r.busy() })
}

// nearlyFull reports whether the table is close to its limit.
func (q *queue) nearlyFull() bool {
	q.mu.RLock()
	defer q.mu.RUnlock()
	return q.table.used >= q.list.limits.partitions*3/4
}

// collect frees the numbers of partitions that are idle in every ring.
func (q *queue) collect() {
	for from := int32(0); ; from += collectChunk {
		gone, more := q.collectSome(from)
		for _, g := range gone {
			q.list.byID.remove(g.id, q.serial, g.partition)
		}
		if !more {
			return
		}
	}
}

// freedID is the id of a partition whose number was freed. It must be removed from idIndex.
type freedID struct {
	partition int32
	id        uuid.UUID
}

// collectSome runs collect on one chunk of the table, holding q.mu.
func (q *queue) collectSome(from int32) (gone []freedID, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.table.used <= min(collectMin, q.list.limits.partitions/2) {
		return nil, false
	}
	to := min(from+collectChunk, q.table.names.n)
	for partition := from; partition < to; partition++ {
		if q.table.name(partition) == "" || slices.ContainsFunc(q.rings, func(r *ring) bool { return !r.idle(partition) }) {
			continue
		}
		if id := q.table.id(partition); id != uuid.Nil {
			gone = append(gone, freedID{partition, id})
		}
		q.table.remove(partition)
	}
	return gone, to < q.table.names.n
}

// idle reports whether the slot of a partition is idle.
func (r *ring) idle(partition int32) bool {
	s, i := &r.set, partition
	s.mu.Lock()
	defer s.mu.Unlock()
	return i >= s.slots.n || s.slots.at(i).state == idle
}
