package produce

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/round"
)

// partition is a partition that has waiting parts or a segment in flight.
type partition struct {
	Key
	waiting  []*Part
	bytes    int // size of the waiting parts
	inFlight bool
}

// queue holds the parts that wait for a round.
type queue struct {
	mu         sync.Mutex // protects the fields below and the partitions; never held during a write
	partitions map[Key]*partition
	ready      []*partition // partitions with parts, not in flight, in order of arrival
	bytes      int          // size of the waiting parts in ready
}

// add appends a part to its partition. The caller holds q.mu.
func (q *queue) add(p *Part) {
	l := q.partitions[p.Key]
	if l == nil {
		l = &partition{Key: p.Key}
		q.partitions[p.Key] = l
	}
	l.waiting = append(l.waiting, p)
	l.bytes += p.bytes
	if l.inFlight {
		return
	}
	q.bytes += p.bytes
	if len(l.waiting) == 1 {
		q.ready = append(q.ready, l)
	}
}

// withdraw removes a part that is not in flight.
func (q *queue) withdraw(p *Part) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.partitions[p.Key]
	if l == nil {
		return false
	}
	i := slices.Index(l.waiting, p)
	if i < 0 {
		return false
	}
	l.waiting = slices.Delete(l.waiting, i, i+1)
	l.bytes -= p.bytes
	if !l.inFlight {
		q.bytes -= p.bytes
	}
	if len(l.waiting) == 0 && !l.inFlight {
		q.ready = slices.DeleteFunc(q.ready, func(r *partition) bool { return r == l })
		delete(q.partitions, l.Key)
	}
	return true
}

// parallelBytes of waiting parts are worth a further round, so that packing and writing overlap.
const parallelBytes = 96 << 10

// waiting reports whether partitions are ready, and whether they are enough for a further round.
func (q *queue) waiting() (some, much bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.ready) > 0, q.bytes >= parallelBytes || len(q.ready) >= round.Full
}

// take moves ready partitions into a bundle, and returns it with its size before compression.
func (q *queue) take(most int) (bundle []*pendingSegment, size int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := 0
	for n < len(q.ready) && n < most {
		l := q.ready[n]
		if n > 0 && size+l.waiting[0].bytes > MaxBundleBytes {
			break
		}
		q.bytes -= l.bytes
		seg := l.takeSegment(MaxBundleBytes - size)
		size += seg.bytes
		bundle = append(bundle, seg)
		n++
	}
	q.ready = slices.Delete(q.ready, 0, n)
	return bundle, size
}

// takeSegment takes parts in order while they fit, at least one.
func (l *partition) takeSegment(room int) *pendingSegment {
	seg := &pendingSegment{partition: l, generatedIDs: true, open: 1}
	seg.root = seg
	n, messages := 0, 0
	for n < len(l.waiting) {
		p := l.waiting[n]
		if n > 0 && (seg.bytes+p.bytes > room || messages+len(p.Messages) > MaxSegmentMessages) {
			break
		}
		seg.bytes += p.bytes
		messages += len(p.Messages)
		seg.generatedIDs = seg.generatedIDs && p.GeneratedIDs
		n++
	}
	seg.parts = slices.Clone(l.waiting[:n])
	l.waiting = slices.Delete(l.waiting, 0, n)
	l.bytes -= seg.bytes
	l.inFlight = true
	return seg
}

// complete releases the partitions of completed segments. They become ready again, or are dropped if
// idle.
func (q *queue) complete(bundle []*pendingSegment) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, seg := range bundle {
		l := seg.partition
		l.inFlight = false
		if len(l.waiting) == 0 {
			delete(q.partitions, l.Key)
			continue
		}
		q.ready = append(q.ready, l)
		q.bytes += l.bytes
	}
}

// partitionHash stands for the names of a partition. A collision only sends a wrong id, which the
// database detects.
type partitionHash uint64

func (f *Fuser) hash(l Key) partitionHash { return partitionHash(maphash.Comparable(f.seed, l)) }

// known returns the id that this broker last saw for a partition, or uuid.Nil.
func (f *Fuser) known(l Key) uuid.UUID {
	id, _ := f.seen.Get(f.hash(l))
	return id
}
