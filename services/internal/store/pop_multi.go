package store

import (
	"context"
	"fmt"
	"slices"

	"github.com/google/uuid"
)

// PopClaim is one request of PopMulti, for the messages of one partition.
type PopClaim struct {
	Partition    string
	Budget       int    // messages
	LeaseSeconds int    // <= 0: the queue's own lease time
	Worker       string // becomes the lease id
	MaxBytes     int64  // limit on decoded bytes; the first message is always delivered
	SkipWindow   bool   // the window buffer of the partition has been applied
	Known        []KnownSegment
	PartitionID  uuid.UUID // optional, as in Pop.PartitionIDs
}

// PopServed is the result of a PopClaim. It has no segments if the partition is missing, empty,
// leased, locked or not yet due, or if the group has no cursor there. PopList can report the
// reason.
type PopServed struct {
	Popped
	LastOffset int64 // of the partition when it was leased
}

// MultiPop holds the claims of one group on distinct partitions of one queue.
//
// Deprecated: Only [Store.PopMulti] uses it.
type MultiPop struct {
	Tenant       uuid.UUID
	Queue, Group string
	AutoAck      bool
	Claims       []PopClaim
	// MaxStoredBytes bounds the blobs that are sent; <= 0: no bound. A claim of more is rolled
	// back, with an error for which OversizeClaim reports true.
	MaxStoredBytes int64
	// CreateCursors gives a registered group a cursor in each partition where it has none.
	CreateCursors bool
}

// Bound divides a limit on decoded bytes evenly among the claims. A claim keeps its own limit if
// that is lower.
func (m *MultiPop) Bound(bytes int64) {
	for i := range m.Claims {
		m.Claims[i].MaxBytes = min(m.Claims[i].MaxBytes, bytes/int64(len(m.Claims)))
	}
}

// call rejects a repeated partition, which would be delivered to two consumers under one lease.
func (m *MultiPop) call() (*listCall, error) {
	call := &listCall{
		queue: m.Queue, fused: true, firstContact: m.CreateCursors,
		Pop: Pop{Tenant: m.Tenant, Group: m.Group, AutoAck: m.AutoAck, MaxStoredBytes: m.MaxStoredBytes},
	}
	for i := range m.Claims {
		c := &m.Claims[i]
		if slices.Contains(call.partitions, c.Partition) {
			return nil, fmt.Errorf("pop multi: partition %q is named twice", c.Partition)
		}
		call.Known = append(call.Known, c.Known...)
		call.addCandidate(c.Partition, c.PartitionID)
		call.add(c)
	}
	return call, nil
}

// PopMulti claims from one partition for each claim, in one transaction (log_pop_list_v3). The
// results are in the order of the claims.
//
// Deprecated: Use [Store.PopList].
func (s *Store) PopMulti(ctx context.Context, m MultiPop) ([]PopServed, error) {
	call, err := m.call()
	if err != nil {
		return nil, err
	}
	if err := s.popList(ctx, "pop multi", call); err != nil {
		return nil, err
	}
	return call.served, nil
}
