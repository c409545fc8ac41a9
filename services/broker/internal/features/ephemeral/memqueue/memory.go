package memqueue

import (
	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wire"
)

// The heap bytes of each kind of object, with its nodes in all trees that can hold it. A name is
// charged in addition. TestHeapStaysWithinTheLimit compares them with the real heap.
const (
	queueCost     = 896 // includes a record of its tenant
	partitionCost = 256
	groupCost     = 320
	cursorCost    = 192
	messageCost   = 256
	deliveryCost  = 256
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

// A tenant's queues may take freeOverhead bytes more than its quota, so that a small quota can be
// used for payloads. Readers and leases each get a reserve on top, of at least leastTenantReserve.
const (
	freeOverhead       = 32 << 10
	leastTenantReserve = 8 << 10
)

// makeTenantRoom removes a tenant's retained messages until n more bytes fit into its quota.
func (s *Store) makeTenantRoom(tenant uuid.UUID, quota, n int64, p purpose) error {
	extra := freeOverhead + int64(forContent-p)*max(quota/reserveShare, leastTenantReserve)
	for u := s.usageOf(tenant); u.cost+n-extra > quota; u = s.usageOf(tenant) {
		switch next, _ := s.retaining.Ceiling(position{major: u.id}); {
		case next != nil && next.Key.major == u.id:
			next.Value.evictRetained()
		case p == forLeases: // consumers retry this code, and an ack makes room
			return wire.EphemeralErrorf(wire.CodeRateLimited,
				"the tenant's quota of %d bytes has no room for more leases: acknowledge messages first", quota)
		default:
			return wire.EphemeralErrorf(wire.CodeEphemeralQuota,
				"the tenant's quota allows %d bytes in ephemeral queues, including the overhead of queues, partitions, groups and messages", quota)
		}
	}
	return nil
}

// makeRoom removes retained messages until n more bytes fit, for the tenant and the broker.
// It may remove partitions without cursors.
func (s *Store) makeRoom(tenant uuid.UUID, allowed Allowance, n int64, p purpose) error {
	if allowed.Bytes != nil {
		if err := s.makeTenantRoom(tenant, *allowed.Bytes, n, p); err != nil {
			return err
		}
	}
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
	q.usage.cost += n
	q.store.used += n
}
