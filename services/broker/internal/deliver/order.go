package deliver

import (
	"bytes"
	"encoding/binary"
	"sync"
	"time"

	"github.com/google/uuid"
)

// millisecondText is the length of a timestamp up to and including its milliseconds.
const millisecondText = len("2006-01-02T15:04:05.000")

// sortKey is the createdAt and the id of the last message delivered from a partition. Stream runners
// sort a batch by these, so they must ascend with the offsets (invariant sortable-batches).
type sortKey struct {
	createdAt string
	id        uuid.UUID
}

// next returns the createdAt of the next message. That is its stored time, raised as far as needed
// for the message to sort last, also for a client that keeps only milliseconds.
func (k *sortKey) next(stored string, id uuid.UUID) string {
	at := max(stored, k.createdAt) // the format has a fixed width, so it sorts as text
	if bytes.Compare(id[:], k.id[:]) <= 0 && millisecondOf(at) == millisecondOf(k.createdAt) {
		if t, err := time.Parse(time.RFC3339Nano, at); err == nil {
			at = t.Truncate(time.Millisecond).Add(time.Millisecond).Format(createdAt)
		}
	}
	k.createdAt, k.id = at, id
	return at
}

func millisecondOf(at string) string { return at[:min(len(at), millisecondText)] }

const (
	// batchEndSlots is the number of batches whose last sort key a broker remembers.
	batchEndSlots = 4096
	// maxCarriedLead is how far a raised createdAt may be ahead of the stored one and still carry over
	// to the next batch. Without it, a fast stream of unordered ids would drift without bound.
	maxCarriedLead = time.Second
)

// batchEnds remembers how recent batches ended, so that createdAt does not step back between two pops
// after it was raised. An entry may be lost at any time: the order within a batch does not need it.
type batchEnds [batchEndSlots]batchEndSlot

type batchEndSlot struct {
	mu        sync.Mutex // protects the other fields
	partition uuid.UUID
	offset    int64
	key       sortKey
}

func (e *batchEnds) slot(partition uuid.UUID, offset int64) *batchEndSlot {
	return &e[(binary.BigEndian.Uint64(partition[8:])+uint64(offset))%batchEndSlots]
}

// remember records the sort key of the message at an offset.
func (e *batchEnds) remember(partition uuid.UUID, offset int64, key sortKey) {
	s := e.slot(partition, offset)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partition, s.offset, s.key = partition, offset, key
}

// before returns the sort key that the message at an offset must follow, given its stored time. It is
// zero if none is known.
func (e *batchEnds) before(partition uuid.UUID, offset int64, stored string) sortKey {
	s := e.slot(partition, offset-1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.partition != partition || s.offset != offset-1 {
		return sortKey{}
	}
	if s.key.createdAt > stored {
		t, err := time.Parse(time.RFC3339Nano, stored)
		if err != nil || s.key.createdAt > t.Add(maxCarriedLead).Format(createdAt) {
			return sortKey{}
		}
	}
	return s.key
}
