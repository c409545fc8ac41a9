package rings

import "github.com/queenmq/queen/pkg/wire"

// The heap bytes of each kind of object, with its nodes in all trees that can hold it. A name is
// charged in addition. TestHeapStaysWithinTheLimit compares them with the real heap.
const (
	queueCost    = 896 // includes a record of its tenant
	ringCost     = 256
	groupCost    = 320
	cursorCost   = 192
	messageCost  = 256
	deliveryCost = 256
)

// nameCost allows for the allocator's size classes.
func nameCost(name string) int64 { return int64(len(name) + len(name)/4 + 16) }

// payloadCost relies on append, which reports the size class as the capacity.
func payloadCost(payload []byte) int64 { return messageCost + int64(max(cap(payload), 16)) }

// purpose says what memory is for. Each purpose leaves a reserve to those before it, so that
// consumers can drain a broker that producers have filled.
type purpose int64

const (
	forLeases  purpose = iota
	forReaders         // groups and cursors, and declarations that are already stored
	forContent         // queues and messages
)

// A reserve is 1/reserveShare of the limit, and at least leastReserve bytes.
const (
	reserveShare = 32
	leastReserve = 1 << 10
)

// makeRoom removes retained messages until n more bytes fit. It may remove rings without cursors.
func (s *Store) makeRoom(n int64, p purpose) error {
	limit := s.cfg.MaxBytes - int64(p)*max(s.cfg.MaxBytes/reserveShare, leastReserve)
	for s.used+n > limit {
		_, q := s.retaining.first()
		if q == nil {
			return wire.EphemeralErrorf(wire.CodeEphemeralUnavailable,
				"the broker's memory for ephemeral queues is full: QUEEN_EPHEMERAL_MAX_BYTES allows %d bytes, including overhead", s.cfg.MaxBytes)
		}
		q.evictRetained()
	}
	return nil
}

// charge records that the queue takes n more bytes, or fewer if n is negative.
func (q *queue) charge(n int64) {
	q.cost += n
	q.store.used += n
}
