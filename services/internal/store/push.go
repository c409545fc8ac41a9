package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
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
	// skipRejected is like SkipLocked, and also returns PushBusy for a segment that would fail the call.
	skipRejected LockWait = -2
)

// millis returns the procedure argument. NULL means wait.
func (w LockWait) millis() *int32 {
	if w == skipRejected {
		return new(int32(-1))
	}
	if w < 0 {
		return nil
	}
	ms := int32((time.Duration(w) + time.Millisecond - 1) / time.Millisecond)
	return &ms
}

const (
	pushCall       = `queen.log_push_multi_v2($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)`
	fencedPushCall = `SELECT CASE WHEN queen.spool_check_fences_v1($13) THEN ` + pushCall + ` END`
)

// PushBundle writes segments of distinct partitions in one transaction (log_push_multi_v2), creating missing queues and
// partitions. The results are aligned with segs. A duplicate or busy segment was not written. After
// an error nothing was written, unless Ambiguous reports otherwise.
func (s *Store) PushBundle(ctx context.Context, segs []PushSegment, wait LockWait) ([]PushVerdict, error) {
	call, more := `SELECT `+pushCall, []any(nil)
	if fences := fencesOf(segs); len(fences) > 0 {
		call, more = fencedPushCall, []any{fences}
	}
	var r appendResult
	if err := s.scanBundle(ctx, "push", call, segs, wait, more, r.fields()); err != nil {
		return nil, err
	}
	return r.results(len(segs))
}

// QueuePush adds the push of segments of distinct partitions to a transaction that others share. It skips locked
// partitions, and reports a segment as busy instead of failing for it. done gets the results when the batch is read.
// With claimed, log_pop_round_v2 must follow in the batch, and creates the cursors of new partitions.
func QueuePush(batch *pgx.Batch, segs []PushSegment, claimed bool, done func([]PushVerdict)) {
	// lock_timeout bounds the few waits that SKIP LOCKED cannot avoid, such as that for an uncommitted partition of the
	// same name. The server evaluates the condition before the call, which is cheaper than a statement of its own.
	const shared = fencedPushCall + ` WHERE set_config('lock_timeout', '50ms', TRUE) IS NOT NULL`
	call := shared
	if claimed {
		call = shared + ` AND set_config('queen.new_partitions', '{}', TRUE) IS NOT NULL`
	}
	batch.Queue(call, append(bundleArguments(segs, skipRejected, true), fencesOf(segs))...).QueryRow(func(row pgx.Row) error {
		var r appendResult
		if err := row.Scan(r.fields()); err != nil {
			return err
		}
		results, err := r.results(len(segs))
		done(results)
		return err
	})
}

// fencesOf returns the distinct fences of the segments, and never nil.
func fencesOf(segs []PushSegment) []int64 {
	fences := []int64{}
	for i := range segs {
		fences = append(fences, segs[i].Fences...)
	}
	slices.Sort(fences)
	return slices.Compact(fences)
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
	err := sqlcall.ForAll(s.db).Row(ctx, "read segment", `SELECT r_base, r_end, r_created, r_blob FROM queen.log_segment_at_v1($1, $2)`,
		[]any{pid, off}, &seg.Base, &seg.End, &seg.CreatedAt, &seg.Blob)
	if errors.Is(err, pgx.ErrNoRows) {
		return Segment{}, false, nil
	}
	return seg, err == nil, err
}

// pushColumns holds segments as the aligned array arguments of log_push_multi_v2.
type pushColumns struct {
	tenants, pids      pgtype.FlatArray[pgtype.UUID]
	queues, partitions []string
	counts, windows    []int32
	hashes, blobs      pgtype.FlatArray[[]byte]
	verified           []int64
	// The suspect rows, each with the position of its segment. Both are nil if there is none.
	suspectSegs  []int32
	suspectBases []int64
}

// newPushColumns leaves out the partition ids unless known is true.
func newPushColumns(segs []PushSegment, known bool) *pushColumns {
	n := len(segs)
	c := &pushColumns{
		tenants: make([]pgtype.UUID, n), pids: make([]pgtype.UUID, n), queues: make([]string, n), partitions: make([]string, n),
		counts: make([]int32, n), windows: make([]int32, n), hashes: make([][]byte, n), blobs: make([][]byte, n), verified: make([]int64, n),
	}
	for i := range segs {
		s := &segs[i]
		c.tenants[i], c.pids[i] = pgtype.UUID{Bytes: s.Tenant, Valid: true}, pgtype.UUID{Bytes: s.PartitionID, Valid: known && s.PartitionID != uuid.Nil}
		c.queues[i], c.partitions[i], c.counts[i], c.windows[i] = s.Queue, s.Partition, int32(s.Count), int32(s.Window)
		c.hashes[i], c.blobs[i], c.verified[i] = notNull(s.Hashes), notNull(s.Blob), s.Verified
		for _, base := range s.Suspects {
			c.suspectSegs, c.suspectBases = append(c.suspectSegs, int32(i+1)), append(c.suspectBases, base)
		}
	}
	return c
}

// notNull returns no bytes in place of nil, which pgx would send as NULL.
func notNull(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}
