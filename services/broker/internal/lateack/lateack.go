// Package lateack recognises the ack of a whole leased batch whose messages are older than
// the ack window, so that the database cannot resolve their ids any more.
//
// The broker that delivered the batch knows it by its registry. Any other one, and one
// without a registry, comes to the same answer here, by the ids in the stored segments.
// So a group that lags or replays gets on, whichever broker its acks reach. An ack that
// does not complete the batch, or names no lease, stays unresolvable.
package lateack

import (
	"context"
	"fmt"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
)

// Store is the part of the store that a Resolver needs.
type Store interface {
	BatchEnd(ctx context.Context, at store.CursorKey, worker string, count int) (end int64, ok bool, err error)
	PurgedSpan(ctx context.Context, partition uuid.UUID, first, last int64) (segments []store.Segment, purged bool, err error)
	Cursor(ctx context.Context, partition uuid.UUID, group string) (committed int64, found bool, err error)
	AckWhole(ctx context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error)
}

// Ack names messages that were all completed under one lease.
type Ack struct {
	store.CursorKey
	Worker string
	Hashes [][segment.HashSize]byte
}

// Resolver compares acks with stored segments. It is safe for concurrent use; a nil one
// recognises nothing.
type Resolver struct {
	store  Store
	reader *segment.Reader
}

// NewResolver returns a resolver over a store.
func NewResolver(s Store, r *segment.Reader) *Resolver { return &Resolver{store: s, reader: r} }

// Batch says whether an ack is the whole batch of its lease, beyond the ack window, and
// where that ends. It changes nothing.
func (r *Resolver) Batch(ctx context.Context, a Ack) (end int64, ok bool, err error) {
	if r == nil {
		return 0, false, nil
	}
	if end, ok, err = r.store.BatchEnd(ctx, a.CursorKey, a.Worker, len(a.Hashes)); !ok {
		return 0, false, err
	}
	ok, err = r.names(ctx, a, end)
	return end, ok, err
}

// Settle takes over an ack whose outcome has left ids unresolved. It reports whether the
// ack is a whole batch all the same, which is committed then.
func (r *Resolver) Settle(ctx context.Context, a Ack, out *store.AckOutcome) (bool, error) {
	if r == nil || a.Worker == "" {
		return false, nil
	}
	if out.Released && out.Acked >= int64(len(a.Hashes)) {
		// Its last message was young enough, and has committed those before it.
		return r.names(ctx, a, out.Offset)
	}
	end, ok, err := r.Batch(ctx, a)
	if !ok {
		return false, err
	}
	row := store.AckRow{PartitionID: a.PartitionID, Group: a.Group, Worker: a.Worker, End: end, Count: len(a.Hashes)}
	done, err := r.store.AckWhole(ctx, []store.AckRow{row}, true)
	if err != nil && store.Ambiguous(err) {
		// The answer is lost; a cursor at the end of the batch proves the commit.
		if committed, found, _ := r.store.Cursor(ctx, a.PartitionID, a.Group); found && committed >= end {
			return true, nil
		}
	}
	return err == nil && done[0].OK, err
}

// names says whether an ack names each of the messages that end at an offset once. Of
// those that retention has taken since their delivery only the number can be compared.
func (r *Resolver) names(ctx context.Context, a Ack, end int64) (bool, error) {
	left := make(map[[segment.HashSize]byte]int, len(a.Hashes))
	for _, h := range a.Hashes {
		left[h]++
	}
	first := end - int64(len(a.Hashes)) + 1
	segments, purged, err := r.store.PurgedSpan(ctx, a.PartitionID, first, end)
	if !purged {
		return false, err
	}
	named := true
	for _, s := range segments {
		from, to := max(first, s.Base), min(end, s.End)
		err := r.reader.Unpack(s.Blob, int(from-s.Base), int(to-from+1), func(_ int, f segment.Frame) error {
			h := segment.Hash(f.TransactionID)
			left[h]--
			named = named && left[h] >= 0
			return nil
		})
		if err != nil {
			return false, fmt.Errorf("read the ids at offset %d: %w", from, err)
		}
	}
	return named, nil
}
