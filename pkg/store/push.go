package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// LockWait sets how long a push waits for a partition that another transaction has locked.
type LockWait time.Duration

// These are the special values. Any other value is rounded up to milliseconds, and the whole call
// fails with lock_not_available (a transient error) when it elapses.
const (
	// WaitForLocks waits until the statement deadline.
	WaitForLocks LockWait = -1
	// SkipLocked returns PushBusy for a locked partition and writes the others.
	SkipLocked LockWait = 0
)

// millis returns the procedure argument. NULL means wait.
func (w LockWait) millis() *int32 {
	if w < 0 {
		return nil
	}
	ms := int32((time.Duration(w) + time.Millisecond - 1) / time.Millisecond)
	return &ms
}

// PushBundle writes segments in one transaction (log_push_multi_v1), creating missing queues and
// partitions. The results are aligned with segs. A duplicate or busy segment was not written. After
// an error nothing was written, unless Ambiguous reports otherwise.
func (s *Store) PushBundle(ctx context.Context, segs []PushSegment, wait LockWait) ([]PushVerdict, error) {
	text, err := s.pushBundle(ctx, segs, wait, true)
	if vanished(err) && anyKnown(segs) {
		text, err = s.pushBundle(ctx, segs, wait, false)
	}
	if err != nil {
		return nil, err
	}
	results, err := parseResults(text, len(segs))
	if err != nil {
		return nil, fmt.Errorf("push: %w: %w", errUnreadable, err)
	}
	return results, nil
}

// pushBundle makes one call. If known is false, partitions are resolved by name and the segments'
// watermarks are ignored.
func (s *Store) pushBundle(ctx context.Context, segs []PushSegment, wait LockWait, known bool) ([]byte, error) {
	c := pushColumns{segs: segs, known: known}
	var suspectSegs, suspectBases any
	if c.suspects() > 0 {
		suspectSegs, suspectBases = column{&c, suspectSegColumn}, column{&c, suspectBaseColumn}
	}
	return ofEach(s, segs, func(g *PushSegment) uuid.UUID { return g.Tenant }).rawJSON(ctx, "push", `SELECT queen.log_push_multi_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)`,
		column{&c, queueColumn}, column{&c, partitionColumn}, column{&c, countColumn}, column{&c, hashColumn},
		column{&c, verifiedColumn}, column{&c, blobColumn}, column{&c, tenantColumn}, column{&c, pidColumn},
		column{&c, windowColumn}, suspectSegs, suspectBases, wait.millis())
}

// anyKnown reports whether any segment has a partition id.
func anyKnown(segs []PushSegment) bool {
	return slices.ContainsFunc(segs, func(s PushSegment) bool { return s.PartitionID != uuid.Nil })
}

// vanished reports whether a call failed because a partition was deleted after its id was cached,
// or while the call waited for it.
func vanished(err error) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && pg.Code == "40001"
}

// SegmentAt reads the segment that contains an offset (log_segment_at_v1). It returns false if
// retention has deleted it.
func (s *Store) SegmentAt(ctx context.Context, pid uuid.UUID, off int64) (Segment, bool, error) {
	var seg Segment
	err := s.scanOne(ctx, "read segment", `SELECT r_base, r_end, r_created, r_blob FROM queen.log_segment_at_v1($1, $2)`,
		[]any{pid, off}, &seg.Base, &seg.End, &seg.CreatedAt, &seg.Blob)
	if errors.Is(err, pgx.ErrNoRows) {
		return Segment{}, false, nil
	}
	return seg, err == nil, err
}
