package pushfusion

import (
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
)

// partition is a partition that parts wait for, or that is in flight.
type partition struct {
	Key
	waiting  []*Part
	bytes    int // of them
	inFlight bool
}

// shard holds the partitions of some queues. Its lock is held for bookkeeping only.
type shard struct {
	mu         sync.Mutex
	partitions map[Key]*partition
	ready      []*partition // partitions with parts, not in flight, in order of arrival
	bytes      int          // that wait in them
	bundles    int          // being written, or about to be
	slow       int          // of them, those that have taken longer than slowBundle
	// meetings is how many more bundles wait for their partitions from the start, since
	// one was turned away.
	meetings int
	gathering
}

// contendedFor is how many bundles a meeting with another broker is remembered.
const contendedFor = 32

// met notes whether another transaction held a partition of a bundle.
func (s *shard) met(held bool) {
	if !held {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.meetings = contendedFor
}

// contended says that others write to these partitions, and counts down.
func (s *shard) contended() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.meetings == 0 {
		return false
	}
	s.meetings--
	return true
}

// add puts a part behind those that wait for its partition, and reports whether the partition
// has become ready by it.
func (s *shard) add(p *Part) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.partitions[p.Key]
	if l == nil {
		l = &partition{Key: p.Key}
		s.partitions[p.Key] = l
	}
	l.waiting = append(l.waiting, p)
	l.bytes += p.bytes
	if l.inFlight {
		return false
	}
	s.bytes += p.bytes
	if first = len(l.waiting) == 1; first {
		s.ready = append(s.ready, l)
	}
	return first
}

// withdraw takes a part back that is not in flight.
func (s *shard) withdraw(p *Part) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.partitions[p.Key]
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
		s.bytes -= p.bytes
	}
	if len(l.waiting) == 0 && !l.inFlight {
		s.ready = slices.DeleteFunc(s.ready, func(r *partition) bool { return r == l })
		delete(s.partitions, l.Key)
	}
	return true
}

// parallelBytes or parallelPartitions have to wait before a shard writes one more bundle
// beside others. Below them the processor time of a bundle is its fixed cost, and
// what waits is better off in the next one (measured, messages of 256 bytes, one
// per request, 64 clients: 34 us of the server's time per message against 47 with
// two bundles at once); above them packing and writing should overlap.
const (
	parallelBytes      = 96 << 10
	parallelPartitions = 32
)

// much says that enough waits for a bundle of its own.
func (s *shard) much() bool { return s.bytes >= parallelBytes || len(s.ready) >= parallelPartitions }

// countSlow counts bundles that have become slow, or off again.
func (s *shard) countSlow(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slow += n
}

// begin counts one more bundle, if there is work and room for it. With beside, or when all
// bundles are slow, it does not matter how little waits, and there is room for two.
func (s *shard) begin(most int, beside bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.enough != nil {
		s.nudge()
		return false
	}
	if beside = beside || s.slow >= s.bundles; beside {
		most = max(most, 2)
	}
	if len(s.ready) == 0 || s.bundles >= most || !s.much() && !beside {
		return false
	}
	s.bundles++
	return true
}

// retry says whether there still is work for a bundle that found no slot.
func (s *shard) retry() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.ready) == 0 {
		s.bundles--
		return false
	}
	return true
}

// take moves ready partitions into a bundle. No partition means that the bundle is over.
func (s *shard) take(most int) []*flight {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, size := 0, 0
	var bundle []*flight
	for n < len(s.ready) && n < most {
		l := s.ready[n]
		if n > 0 && size+l.waiting[0].bytes > MaxBundleBytes {
			break
		}
		s.bytes -= l.bytes
		fl := l.depart(MaxBundleBytes - size)
		size += fl.bytes
		bundle = append(bundle, fl)
		n++
	}
	s.ready = slices.Delete(s.ready, 0, n)
	if n == 0 {
		s.bundles--
	} else {
		s.leave()
	}
	return bundle
}

// depart takes parts in order while they fit, at least one.
func (l *partition) depart(room int) *flight {
	fl := &flight{partition: l, minted: true, open: 1}
	fl.root = fl
	n, messages := 0, 0
	for n < len(l.waiting) {
		p := l.waiting[n]
		if n > 0 && (fl.bytes+p.bytes > room || messages+len(p.Messages) > MaxSegmentMessages) {
			break
		}
		fl.bytes += p.bytes
		messages += len(p.Messages)
		fl.minted = fl.minted && p.Minted
		n++
	}
	fl.parts = slices.Clone(l.waiting[:n])
	l.waiting = slices.Delete(l.waiting, 0, n)
	l.bytes -= fl.bytes
	l.inFlight = true
	return fl
}

// land ends flights: their partitions are ready again, or idle and forgotten.
func (s *shard) land(flights []*flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, fl := range flights {
		l := fl.partition
		l.inFlight = false
		if len(l.waiting) == 0 {
			delete(s.partitions, l.Key)
			continue
		}
		s.ready = append(s.ready, l)
		s.bytes += l.bytes
	}
}

// partitionHash stands for the names of a partition. Two partitions of one hash would only be
// sent with the wrong id, which the database notices.
type partitionHash uint64

func (f *Fuser) hash(l Key) partitionHash { return partitionHash(maphash.Comparable(f.seed, l)) }

// sighting is the last answer of the database about a partition.
type sighting struct {
	id   uuid.UUID
	at   time.Time
	next int64 // the offset behind what this broker wrote last; 0: it wrote nothing
}

// known is the id of a partition as far as this broker has seen it, else uuid.Nil.
func (f *Fuser) known(l Key) uuid.UUID {
	seen, _ := f.seen.Get(f.hash(l))
	return seen.id
}

// idle says that this broker has not written to a partition lately.
func (f *Fuser) idle(l Key) bool {
	seen, ok := f.seen.Peek(f.hash(l))
	return !ok || time.Since(seen.at) >= idleAfter
}
