package audit

import (
	"fmt"
	"sync"
)

// promise is what the response to a write has promised.
type promise int

const (
	atMostOnce promise = iota // the write failed, so it may be missing or late
	once                      // it is stored, but later writes may overtake it
	inOrder                   // it is stored before all later writes
)

// sequence is the history of one partition. Its only writer numbers the messages from 0.
type sequence struct {
	queue, partition string

	mu        sync.Mutex // protects the fields below
	promises  []promise  // by number
	delivered []int      // the numbers that consumers received, by offset
	acked     int64      // the offset after the last confirmed ack
}

func (s *sequence) name() string { return s.queue + "/" + s.partition }

// wrote records the outcome of the next write.
func (s *sequence) wrote(p promise) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.promises = append(s.promises, p)
}

// ack records that the ack of an offset was confirmed.
func (s *sequence) ack(offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acked = max(s.acked, offset+1)
}

// cursor returns the lowest offset that a pop sent from now on may deliver.
func (s *sequence) cursor() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.acked
}

// deliver checks and records one message of a pop that was sent at the given cursor.
func (s *sequence) deliver(offset int64, n int, cursor int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch next := int64(len(s.delivered)); {
	case offset < cursor:
		return fmt.Errorf("offset %d was delivered after its ack was confirmed", offset)
	case offset > next:
		return fmt.Errorf("offset %d was delivered before offset %d", offset, next)
	case offset == next:
		s.delivered = append(s.delivered, n)
	case s.delivered[offset] != n:
		return fmt.Errorf("offset %d was delivered as message %d and as message %d", offset, s.delivered[offset], n)
	}
	return nil
}

// checkStored compares the numbers in the partition, by offset, with the promises.
func (s *sequence) checkStored(stored []int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	found, highest := make([]bool, len(s.promises)), 0
	for _, n := range stored {
		switch {
		case n >= len(found):
			return fmt.Errorf("message %d was never sent", n)
		case found[n]:
			return fmt.Errorf("message %d is stored twice", n)
		case n < highest && s.promises[n] == inOrder:
			return fmt.Errorf("message %d is stored after message %d", n, highest)
		}
		found[n], highest = true, max(highest, n)
	}
	for n, p := range s.promises {
		if !found[n] && p != atMostOnce {
			return fmt.Errorf("message %d was confirmed and is lost", n)
		}
	}
	return nil
}

// checkDelivered compares the numbers in the partition, by offset, with the deliveries.
func (s *sequence) checkDelivered(stored []int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for offset, n := range s.delivered {
		if offset >= len(stored) || stored[offset] != n {
			return fmt.Errorf("message %d was delivered from offset %d and is no longer there", n, offset)
		}
	}
	if len(s.delivered) < len(stored) {
		return fmt.Errorf("offset %d was never delivered", len(s.delivered))
	}
	return nil
}
