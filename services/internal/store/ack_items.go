package store

import (
	"context"
	"slices"
	"time"
)

// NoOffset marks, in a list of offsets, an item that has none.
const NoOffset int64 = -1

// MaxLastErrorBytes is how much of an error text a cursor keeps while it waits or is halted.
const MaxLastErrorBytes = 1024

// OffsetRange is the offsets from From up to To, excluding To.
type OffsetRange struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Empty reports whether the range has no offset.
func (r OffsetRange) Empty() bool { return r.From >= r.To }

// OldIDs holds the transaction ids of leased messages that were purged from the sidecar, as read
// from their segments. The zero value means that none have been read yet.
type OldIDs struct {
	OffsetRange
	// Hashes has 16 bytes for each message and ends with the range. It begins later than
	// the range where retention has deleted segments.
	Hashes []byte `json:"hashesB64"`
}

// AckItems are the acknowledgements of one request for one cursor.
type AckItems struct {
	CursorKey
	Worker   string // the lease to check; "" skips the check
	Hashes   [][16]byte
	Statuses []AckStatus // aligned with Hashes; nil: all completed
	// Offsets is aligned with Hashes, or nil. Among the items that have NoOffset, the
	// k-th with a hash names the k-th unsettled message with that hash.
	Offsets []int64
	// Failures is aligned with Hashes, or nil.
	Failures []AckFailure
	// Old is nil for a caller that cannot read segments: purged ids do not resolve then.
	Old *OldIDs
}

// AckEffect is the outcome of one item of an accepted ack.
type AckEffect string

// The effects of an item.
const (
	EffectApplied    AckEffect = "applied"    // its message is completed
	EffectHead       AckEffect = "head"       // the failed, retry or dlq that was carried out
	EffectUnapplied  AckEffect = "unapplied"  // no effect: the item is at or after the head
	EffectNoop       AckEffect = "noop"       // completed, but the cursor had passed it
	EffectStale      AckEffect = "stale"      // not completed, but the cursor had passed it
	EffectUnresolved AckEffect = "unresolved" // no such message was found
	EffectMismatched AckEffect = "mismatched" // its offset holds another transaction id
	EffectOutside    AckEffect = "outside"    // its offset is beyond the leased batch
)

// AckEffects are aligned with the items of an ack. Nil means that all were applied.
type AckEffects []AckEffect

// Of returns the effect of the item at position i.
func (e AckEffects) Of(i int) AckEffect {
	if e == nil {
		return EffectApplied
	}
	return e[i]
}

// Head returns the position of the item with EffectHead, or -1.
func (e AckEffects) Head() int { return slices.Index(e, EffectHead) }

// AckReport is the result of AckItems.
type AckReport struct {
	AckOutcome
	Effects AckEffects
	// Purged is a range of offsets whose ids the caller must read before it calls again. If it is
	// not empty, nothing was applied.
	Purged OffsetRange
	// LeftOut is sqlcall.ErrLocked or ErrSlowAck if AckShared did not try the ack.
	LeftOut error
}

// AckItems finds the messages that the items name and moves the cursor (log_ack_by_hash_v3). It returns
// sqlcall.ErrLocked after waiting for the cursor for wait; 0 means no limit.
func (s *Store) AckItems(ctx context.Context, a AckItems, wait time.Duration) (AckReport, error) {
	var from, to *int64
	var ids []byte
	if a.Old != nil {
		from, to, ids = &a.Old.From, &a.Old.To, a.Old.Hashes
	}
	c := columnsOf(a.Failures, s.db.Keys().Current())
	var v ackResult
	err := s.lockingCursors(ctx, "ack", wait, &v,
		`SELECT queen.log_ack_by_hash_v3($1, $2, $3, $4, $5, $6, CASE WHEN $7::bigint IS NOT NULL THEN int8range($7, $8) END, $9, $10, $11, $12)`,
		a.PartitionID, a.Group, a.Worker, split(a.Hashes), texts(a.Statuses), a.Offsets, from, to, ids, c.Delays, c.Errors, c.Sealed)
	if err != nil {
		return AckReport{}, err
	}
	return v.report(), nil
}

// LateFailures is the result of AckLate.
type LateFailures struct {
	// Offsets is aligned with the items, or nil. It has those of the messages that were completed implicitly.
	Offsets []*int64 `json:"offsets"`
	// Stored says that an item already is a dead letter for such a failure, under the lease that the cursor still has.
	Stored bool `json:"stored"`
	// Purged is a range that the caller must search itself for the items that have NoOffset.
	Purged OffsetRange `json:"purged"`
}

// AckLate examines failures that an ack has reported without effect (log_ack_late_v1). wait is as for AckItems.
func (s *Store) AckLate(ctx context.Context, at CursorKey, worker string, hashes [][16]byte, offsets []int64, wait time.Duration) (out LateFailures, err error) {
	err = s.lockingCursors(ctx, "late ack", wait, &out, `SELECT queen.log_ack_late_v1($1, $2, $3, $4, $5)`, at.PartitionID, at.Group, worker, split(hashes), offsets)
	return out, err
}

func (v ackResult) report() AckReport {
	r := AckReport{AckOutcome: v.outcome(), Effects: v.Effects, Purged: v.Purged}
	switch {
	case v.Locked:
		r.LeftOut = errCursorBusy
	case v.Slow:
		r.LeftOut = ErrSlowAck
	}
	return r
}

// Consecutive reports whether there are offsets, none is NoOffset, and each is one above
// the one before it.
func Consecutive(offsets []int64) bool {
	for i, o := range offsets {
		if o < 0 || o-offsets[0] != int64(i) {
			return false
		}
	}
	return len(offsets) > 0
}

// AppendOffset adds the offset of the item at position n, which may be NoOffset, to the
// offsets of the items before it. The list stays nil until an item has an offset.
func AppendOffset(offsets []int64, n int, offset int64) []int64 {
	if offsets == nil && offset == NoOffset {
		return nil
	}
	for len(offsets) < n {
		offsets = append(offsets, NoOffset)
	}
	return append(offsets, offset)
}
