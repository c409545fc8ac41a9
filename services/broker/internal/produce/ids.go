package produce

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
)

// bufferSize holds the randomness of 256 ids.
const bufferSize = 4096

// IDs generates version 7 UUIDs that ascend within the process. It reads randomness in blocks
// and the clock once per call, which is several times faster than uuid.NewV7FromReader for a batch
// of ids.
type IDs struct {
	readers sync.Pool     // of *bufio.Reader over crypto/rand
	last    atomic.Uint64 // the time of the latest id, in steps
}

// stepBits is the width of the sub-millisecond part of an id's time. It counts steps of 256 ns, and
// a millisecond has 3907 of them.
const stepBits = 12

// NewIDs returns a source for concurrent use.
func NewIDs() *IDs {
	return &IDs{readers: sync.Pool{New: func() any {
		return bufio.NewReaderSize(rand.Reader, bufferSize)
	}}}
}

// New returns one id.
func (s *IDs) New() (uuid.UUID, error) {
	var id [1]uuid.UUID
	err := s.Fill(id[:])
	return id[0], err
}

// Fill sets every element of ids, in ascending order.
func (s *IDs) Fill(ids []uuid.UUID) error {
	r := s.readers.Get().(*bufio.Reader)
	defer s.readers.Put(r)
	at := s.reserve(uint64(len(ids)))
	for i := range ids {
		if _, err := io.ReadFull(r, ids[i][8:]); err != nil {
			return fmt.Errorf("generate id: %w", err)
		}
		stamp(&ids[i], at+uint64(i))
	}
	return nil
}

// reserve allocates n consecutive time steps and returns the first. That is the current time, or
// the next unused step if that is later.
func (s *IDs) reserve(n uint64) uint64 {
	now := steps(time.Now())
	for {
		last := s.last.Load()
		first := max(now, last+1)
		if s.last.CompareAndSwap(last, first+n-1) {
			return first
		}
	}
}

func steps(at time.Time) uint64 {
	nanos := uint64(at.UnixNano())
	millis := nanos / uint64(time.Millisecond)
	return millis<<stepBits | (nanos-millis*uint64(time.Millisecond))>>8
}

// stamp writes time, version and variant over an id (RFC 9562, method 3 of 6.2).
func stamp(id *uuid.UUID, at uint64) {
	millis := at >> stepBits
	id[0], id[1], id[2] = byte(millis>>40), byte(millis>>32), byte(millis>>24)
	id[3], id[4], id[5] = byte(millis>>16), byte(millis>>8), byte(millis)
	id[6], id[7] = 0x70|byte(at>>8)&0x0f, byte(at)
	id[8] = 0x80 | id[8]&0x3f
}
