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
	line     *line // in which it is ready, or was last
}

// queue holds the parts that wait for a round.
type queue struct {
	rounds *round.Runner

	mu         sync.Mutex // protects the fields below, the partitions and the lines; never held during a write
	partitions map[Key]*partition
	lines      []*line
}

// line holds the partitions that are ready for the rounds of one Runner.
type line struct {
	runner *round.Runner
	ready  []*partition // partitions with parts, not in flight, in order of arrival
	bytes  int          // size of their waiting parts
	added  int          // parts of which the Runner has not been told
}

// lineOf returns the line of a Runner. The caller holds q.mu.
func (q *queue) lineOf(r *round.Runner) *line {
	i := slices.IndexFunc(q.lines, func(l *line) bool { return l.runner == r })
	if i < 0 {
		i, q.lines = len(q.lines), append(q.lines, &line{runner: r})
	}
	return q.lines[i]
}

// makeReady appends a partition to the line of its queue. The caller holds q.mu.
func (q *queue) makeReady(l *partition) {
	l.line = q.lineOf(q.rounds.For(l.Tenant, l.Queue))
	l.line.ready, l.line.bytes = append(l.line.ready, l), l.line.bytes+l.bytes
}

// add appends a part to its partition. The caller holds q.mu.
func (q *queue) add(p *Part) {
	l := q.partitions[p.Key]
	if l == nil {
		l = &partition{Key: p.Key}
		q.partitions[p.Key] = l
		q.makeReady(l)
	}
	l.waiting = append(l.waiting, p)
	l.bytes += p.bytes
	if l.line.added++; !l.inFlight {
		l.line.bytes += p.bytes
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
		l.line.bytes -= p.bytes
	}
	if len(l.waiting) == 0 && !l.inFlight {
		l.line.ready = slices.DeleteFunc(l.line.ready, func(r *partition) bool { return r == l })
		delete(q.partitions, l.Key)
	}
	return true
}

// parallelBytes of waiting parts are worth a further round, so that packing and writing overlap.
const parallelBytes = 96 << 10

// start asks for a round of each Runner that has new parts or ready partitions.
func (q *queue) start() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, l := range q.lines {
		if l.added > 0 || len(l.ready) > 0 {
			l.runner.Pushed(l.added, l.bytes >= parallelBytes || len(l.ready) >= round.Full)
			l.added = 0
		}
	}
}

// take moves a Runner's ready partitions into a bundle, and returns it with its size before compression.
func (q *queue) take(r *round.Runner, most int) (bundle []*pendingSegment, size int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	line, n := q.lineOf(r), 0
	for n < len(line.ready) && n < most {
		l := line.ready[n]
		if n > 0 && size+l.waiting[0].bytes > MaxBundleBytes {
			break
		}
		line.bytes -= l.bytes
		seg := l.takeSegment(MaxBundleBytes - size)
		size += seg.bytes
		bundle = append(bundle, seg)
		n++
	}
	line.ready = slices.Delete(line.ready, 0, n)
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
		q.makeReady(l)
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
