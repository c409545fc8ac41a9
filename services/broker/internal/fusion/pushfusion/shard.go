package pushfusion

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/google/uuid"
)

// partition is a partition that has waiting parts or a batch in flight.
type partition struct {
	Key
	waiting  []*Part
	bytes    int // size of the waiting parts
	inFlight bool
}

// shard holds the partitions of some queues.
type shard struct {
	mu         sync.Mutex // protects the fields below and the partitions; never held during a write
	partitions map[Key]*partition
	ready      []*partition // partitions with parts, not in flight, in order of arrival
	bytes      int          // size of the waiting parts in ready
	bundles    int          // being written, or about to be
	slow       int          // running bundles that have taken longer than slowBundle
	// contendedLeft is how many more bundles wait for partition locks from the start, because an earlier
	// one found a partition locked.
	contendedLeft int
	lingering
}

// contendedFor is for how many bundles a lock conflict is remembered.
const contendedFor = 32

// noteConflict records whether a bundle found one of its partitions locked.
func (s *shard) noteConflict(held bool) {
	if !held {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.contendedLeft = contendedFor
}

// contended reports whether a recent bundle found a partition locked, and counts down.
func (s *shard) contended() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.contendedLeft == 0 {
		return false
	}
	s.contendedLeft--
	return true
}

// add appends a part to its partition.
func (s *shard) add(p *Part) {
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
		return
	}
	s.bytes += p.bytes
	if len(l.waiting) == 1 {
		s.ready = append(s.ready, l)
	}
}

// withdraw removes a part that is not in flight.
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

// A shard starts a further concurrent bundle only when parallelBytes or parallelPartitions are
// waiting. Below that, the fixed cost of a bundle dominates and the parts are better off in the
// next one. Above it, packing and writing should overlap.
const (
	parallelBytes      = 96 << 10
	parallelPartitions = 32
)

// much reports whether enough is waiting for a concurrent bundle.
func (s *shard) much() bool { return s.bytes >= parallelBytes || len(s.ready) >= parallelPartitions }

// countSlow adds n to the number of slow bundles.
func (s *shard) countSlow(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slow += n
}

// begin counts one more bundle if there is work and room for it. With beside, or when all running
// bundles are slow, any amount of work suffices and at least two bundles may run.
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

// retry reports whether there is still work for a bundle that got no slot.
func (s *shard) retry() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.ready) == 0 {
		s.bundles--
		return false
	}
	return true
}

// take moves ready partitions into a bundle. An empty result ends the bundle.
func (s *shard) take(most int) []*batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, size := 0, 0
	var bundle []*batch
	for n < len(s.ready) && n < most {
		l := s.ready[n]
		if n > 0 && size+l.waiting[0].bytes > MaxBundleBytes {
			break
		}
		s.bytes -= l.bytes
		pb := l.takeBatch(MaxBundleBytes - size)
		size += pb.bytes
		bundle = append(bundle, pb)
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

// takeBatch takes parts in order while they fit, at least one.
func (l *partition) takeBatch(room int) *batch {
	pb := &batch{partition: l, minted: true, open: 1}
	pb.root = pb
	n, messages := 0, 0
	for n < len(l.waiting) {
		p := l.waiting[n]
		if n > 0 && (pb.bytes+p.bytes > room || messages+len(p.Messages) > MaxSegmentMessages) {
			break
		}
		pb.bytes += p.bytes
		messages += len(p.Messages)
		pb.minted = pb.minted && p.Minted
		n++
	}
	pb.parts = slices.Clone(l.waiting[:n])
	l.waiting = slices.Delete(l.waiting, 0, n)
	l.bytes -= pb.bytes
	l.inFlight = true
	return pb
}

// complete releases the partitions of completed batches. They become ready again, or are dropped if
// idle.
func (s *shard) complete(batches []*batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pb := range batches {
		l := pb.partition
		l.inFlight = false
		if len(l.waiting) == 0 {
			delete(s.partitions, l.Key)
			continue
		}
		s.ready = append(s.ready, l)
		s.bytes += l.bytes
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
