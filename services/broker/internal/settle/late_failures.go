package settle

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// This file keeps the messages whose failure an ack reported without effect (invariant failures-are-kept). One that
// the ack of a later message has completed becomes a dead letter. Moving the cursor back would repeat that later one.

// lateReason is the error of such a dead letter if its ack gave none.
const lateReason = "Reported as not completed after the ack of a later message"

// TextOvertaken rejects a transaction or a stream cycle for which KeepFailed has stored a dead letter.
const TextOvertaken = "invalid or expired lease: the ack of a later message had passed one of these, which is now a dead letter"

// KeepFailed does that for the acks of a transaction or a stream cycle, and reports whether one of their messages is such a
// dead letter. A repeated request thus gets the same response, instead of one that says that it has committed.
func (s *Service) KeepFailed(ctx context.Context, tenant uuid.UUID, items []wire.AckItem) (bool, error) {
	results := make([]wire.AckResult, len(items))
	repeated, err := s.keepFailed(ctx, tenant, items, results)
	return repeated || slices.ContainsFunc(results, func(r wire.AckResult) bool { return r.DLQ }), err
}

// keepFailed corrects the results of the items that become dead letters. The results of those that it could not
// examine get the error, so that their consumers repeat them. repeated says that an earlier request has stored one of them.
func (s *Service) keepFailed(ctx context.Context, tenant uuid.UUID, items []wire.AckItem, results []wire.AckResult) (repeated bool, _ error) {
	var late []wire.AckItem
	var positions []int
	for i := range items {
		r := &results[i]
		// An item behind a failure of its own request comes again with that one.
		noEffect := r.Unapplied && !r.LeaseReleased || !r.Success && r.Code != wire.CodeConsumerNotFound && r.Code != wire.CodeUnavailable
		if items[i].Status != wire.AckCompleted && noEffect {
			late, positions = append(late, items[i]), append(positions, i)
		}
	}
	if len(late) == 0 {
		return false, nil
	}
	ctx = context.WithoutCancel(ctx)
	deadline, unused := time.Now().Add(s.deadline), make([]wire.AckResult, len(late))
	groups, err := s.ownGroups(ctx, tenant, unused, split(late, unused))
	for _, g := range groups {
		if err == nil {
			err = dbcall.WhileLocked(ctx, deadline, func(cursorWait time.Duration) error {
				earlier, err := s.keepGroup(ctx, deadline, cursorWait, g, late, func(i int) {
					r := &results[positions[i]]
					r.Success, r.DLQ, r.Unapplied, r.Code, r.Error, r.Detail = true, true, false, "", "", ""
				})
				repeated = repeated || earlier
				return err
			})
		}
		for _, i := range g.items {
			if r := &results[positions[i]]; err != nil && !r.DLQ {
				r.Success, r.Unapplied, r.Code, r.Error, r.Detail = false, false, wire.CodeUnavailable, dbcall.ErrorText(err), dbcall.Detail(err)
			}
		}
	}
	return repeated, err
}

// keepGroup calls stored with the position of each item that it has made a dead letter, and reports whether one already was.
func (s *Service) keepGroup(
	ctx context.Context, deadline time.Time, cursorWait time.Duration, g *group, items []wire.AckItem, stored func(i int),
) (bool, error) {
	release, err := s.Admission.Acquire(ctx, limits.ClassAck)
	if err != nil {
		return false, err
	}
	defer release()
	offsets := g.offsets
	if offsets == nil {
		offsets = slices.Repeat([]int64{store.NoOffset}, len(g.items))
	}
	found, err := s.Store.AckLate(ctx, g.cursor(), g.lease, g.hashes, offsets, cursorWait)
	if err == nil && !found.Purged.Empty() && s.Late != nil {
		s.Late.Read(ctx, deadline, []PurgedIDs{{g.lateLease(), found.Purged}}, func(_ int, ids *store.OldIDs, failure error) {
			if err = failure; err == nil {
				found, err = s.Store.AckLate(ctx, g.cursor(), g.lease, g.hashes, offsetsIn(ids, g.hashes, offsets), cursorWait)
			}
		})
	}
	if err != nil {
		return false, err
	}
	var messages []Poison
	var positions []int
	for n, offset := range found.Offsets {
		if it := &items[g.items[n]]; offset != nil {
			positions = append(positions, g.items[n])
			messages = append(messages, Poison{
				PartitionID: g.partition, Group: g.group, Worker: g.lease, Offset: *offset, TransactionID: it.TransactionID,
				Reason: cmp.Or(it.Error, lateReason), Cause: store.CauseLate,
			})
		}
	}
	s.DeadLetters.FileAll(ctx, deadline, messages, func(n int, rejection Rejection, failure error) {
		if err = cmp.Or(err, failure); rejection.None() && failure == nil {
			s.Counters.DeadLettered()
			stored(positions[n])
		}
	})
	return found.Stored, err
}

// offsetsIn returns offsets with each missing one replaced by the last that has its hash in ids.
func offsetsIn(ids *store.OldIDs, hashes [][16]byte, offsets []int64) []int64 {
	last := make(map[[16]byte]int64)
	offset := ids.To - int64(len(ids.Hashes)/segment.HashSize)
	for hash := range slices.Chunk(ids.Hashes, segment.HashSize) {
		last[[16]byte(hash)] = offset
		offset++
	}
	offsets = slices.Clone(offsets)
	for n, hash := range hashes {
		if at, ok := last[hash]; ok && offsets[n] == store.NoOffset {
			offsets[n] = at
		}
	}
	return offsets
}
