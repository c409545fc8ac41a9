package hotlist

import (
	"encoding/binary"
	"sync"

	"github.com/google/uuid"
)

const idShards = 64

// idIndex maps partition ids to their locations, across all queues. It stores only a hash of each
// id, so the caller must confirm a match against the queue's table.
type idIndex struct {
	shards [idShards]idShard
}

type idShard struct {
	mu      sync.Mutex // protects the fields below; never held with another lock
	entries []location
	used    int
}

// location is a queue's serial number and a partition's number in that queue. A queue of 0 marks an
// empty cell.
type location struct {
	hash      uint32
	queue     uint32
	partition int32
}

// locate returns the shard and the hash of an id.
func (a *idIndex) locate(id uuid.UUID) (*idShard, uint32) {
	// Mix the bits, because ids may be sequential.
	h := binary.BigEndian.Uint64(id[8:]) ^ binary.BigEndian.Uint64(id[:8])
	h *= 0x9e3779b97f4a7c15
	h ^= h >> 32
	h *= 0x9e3779b97f4a7c15
	return &a.shards[h>>(64-6)], uint32(h >> 16)
}

func (s *idShard) home(hash uint32) int { return cell(uint64(hash)<<32, len(s.entries)) }

func (s *idShard) next(i int) int {
	if i++; i == len(s.entries) {
		return 0
	}
	return i
}

// add inserts a partition that is not in the index yet.
func (a *idIndex) add(id uuid.UUID, queue uint32, partition int32) {
	s, hash := a.locate(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	if needsGrowth(s.used+1, len(s.entries)) {
		old := s.entries
		s.entries = make([]location, larger(len(old)))
		for _, p := range old {
			if p.queue != 0 {
				s.put(p)
			}
		}
	}
	s.put(location{hash, queue, partition})
	s.used++
}

func (s *idShard) put(p location) {
	i := s.home(p.hash)
	for s.entries[i].queue != 0 {
		i = s.next(i)
	}
	s.entries[i] = p
}

// remove deletes a partition if it is present.
func (a *idIndex) remove(id uuid.UUID, queue uint32, partition int32) {
	s, hash := a.locate(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used == 0 {
		return
	}
	want := location{hash, queue, partition}
	i := s.home(hash)
	for s.entries[i] != want {
		if s.entries[i].queue == 0 {
			return
		}
		i = s.next(i)
	}
	gap := i
	for j := s.next(i); s.entries[j].queue != 0; j = s.next(j) {
		if between(gap, s.home(s.entries[j].hash), j) {
			continue
		}
		s.entries[gap] = s.entries[j]
		gap = j
	}
	s.entries[gap] = location{}
	s.used--
}

// find appends the locations whose hash matches id. There is almost never more than one.
func (a *idIndex) find(id uuid.UUID, into []location) []location {
	s, hash := a.locate(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used == 0 {
		return into
	}
	for i := s.home(hash); s.entries[i].queue != 0; i = s.next(i) {
		if s.entries[i].hash == hash {
			into = append(into, s.entries[i])
		}
	}
	return into
}
