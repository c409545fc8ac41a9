package store

import (
	"context"
	"fmt"
	"math"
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
}

// PopServed is the result of a PopClaim. It has no segments if the partition is missing, empty,
// leased, locked or not yet due, or if the group has no cursor there. PopList can report the
// reason.
type PopServed struct {
	Popped
	LastOffset int64 // of the partition when it was leased
}

// MultiPop holds the claims of one group on distinct partitions of one queue.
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

const popMulti = `SELECT lane_at, lane_pid, lane_try, lane_last, seg_at, seg_base, seg_start, seg_take, seg_count, seg_time,
	queen.log_pop_fit_v1(blobs, $14)
	FROM queen.log_pop_multi_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13::text[]::timestamptz[], $15)`

// args returns the arguments of popMulti. It rejects a repeated partition, which would be
// delivered to two consumers under one lease.
func (m *MultiPop) args() ([]any, error) {
	c := claimColumns(m.Claims)
	for i, p := range c.partitions {
		if slices.Contains(c.partitions[:i], p) {
			return nil, fmt.Errorf("pop multi: partition %q is named twice", p)
		}
	}
	return []any{
		m.Tenant, m.Queue, m.Group, c.partitions, c.budgets, c.leases, c.workers, c.bytes, c.skips, m.AutoAck,
		c.known.partitions, c.known.bases, c.known.times, m.MaxStoredBytes, m.CreateCursors,
	}, nil
}

// PopMulti claims from one partition for each claim, in one transaction (log_pop_multi_v1). The
// results are in the order of the claims.
func (s *Store) PopMulti(ctx context.Context, m MultiPop) ([]PopServed, error) {
	args, err := m.args()
	if err != nil {
		return nil, err
	}
	var a multiResult
	if err := s.of(m.Tenant).scanOne(ctx, "pop multi", popMulti, args, a.dest()...); err != nil {
		return nil, err
	}
	return a.served(m.Claims)
}

// columns holds claims as parallel arrays.
type columns struct {
	partitions, workers []string
	budgets, leases     []int32
	bytes               []int64
	skips               []bool
	known               known
}

func claimColumns(claims []PopClaim) columns {
	n := len(claims)
	c := columns{
		partitions: make([]string, n), workers: make([]string, n), budgets: make([]int32, n), leases: make([]int32, n),
		bytes: make([]int64, n), skips: make([]bool, n),
	}
	var known []KnownSegment
	for i := range claims {
		p := &claims[i]
		c.partitions[i], c.workers[i], c.bytes[i], c.skips[i] = p.Partition, p.Worker, p.MaxBytes, p.SkipWindow
		c.budgets[i], c.leases[i] = int32(min(p.Budget, math.MaxInt32)), int32(min(p.LeaseSeconds, math.MaxInt32))
		known = append(known, p.Known...)
	}
	c.known = knownColumns(known)
	return c
}

// multiResult is the result row of log_pop_multi_v1. It has arrays for the served partitions, which
// may repeat, and for their slices; both refer to a claim by its position, counted from 1.
type multiResult struct {
	partitionAt, tries, segAt, starts, takes, counts []int32
	pids                                             []uuid.UUID
	lasts, bases                                     []int64
	times                                            []string
	blobs                                            [][]byte
}

func (a *multiResult) dest() []any {
	return []any{&a.partitionAt, &a.pids, &a.tries, &a.lasts, &a.segAt, &a.bases, &a.starts, &a.takes, &a.counts, &a.times, &a.blobs}
}

// served groups the slices by claim.
func (a *multiResult) served(claims []PopClaim) ([]PopServed, error) {
	served, err := a.assign(len(claims), func(i int) string { return claims[i].Partition })
	if err != nil {
		return nil, fmt.Errorf("pop multi: %w", err)
	}
	return served, nil
}

// assign groups the slices by their position among n named partitions.
func (a *multiResult) assign(n int, name func(int) string) ([]PopServed, error) {
	served := make([]PopServed, n)
	for i, at := range a.partitionAt {
		if at < 1 || int(at) > n {
			return nil, fmt.Errorf("%w: claim %d of %d", errUnreadable, at, n)
		}
		s := &served[at-1]
		s.Partition, s.PartitionID, s.DeliveryAttempt, s.LastOffset = name(int(at)-1), a.pids[i], max(int(a.tries[i]), 1), a.lasts[i]
	}
	for i, at := range a.segAt {
		if at < 1 || int(at) > n || served[at-1].PartitionID == uuid.Nil {
			return nil, fmt.Errorf("%w: a slice of claim %d of %d", errUnreadable, at, n)
		}
		s := &served[at-1]
		if k := len(s.Segments); k > 0 && s.Segments[k-1].Base >= a.bases[i] {
			return nil, fmt.Errorf("%w: slices out of order", errUnreadable) // only a wrong query plan could cause this
		}
		s.Segments = append(s.Segments, PoppedSegment{
			Base: a.bases[i], Start: int(a.starts[i]), Take: int(a.takes[i]), Count: int(a.counts[i]), CreatedAt: a.times[i], Blob: a.blobs[i],
		})
	}
	return served, nil
}
