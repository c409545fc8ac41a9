package store

import (
	"context"

	"github.com/google/uuid"
)

// BatchEnd returns the last offset of the batch that a worker holds under a live lease, if the
// batch has count messages and none of them is committed (log_batch_end_v1).
func (s *Store) BatchEnd(ctx context.Context, at CursorKey, worker string, count int) (end int64, ok bool, err error) {
	var found *int64
	err = s.scanOne(ctx, "read batch", `SELECT queen.log_batch_end_v1($1, $2, $3, $4)`, []any{at.PartitionID, at.Group, worker, count}, &found)
	if err != nil || found == nil {
		return 0, false, err
	}
	return *found, true, nil
}

// PurgedSpan reports whether the hash of offset first has been purged. If so, it also returns the
// stored segments from first to last, without creation times (log_purged_span_v1).
func (s *Store) PurgedSpan(ctx context.Context, partition uuid.UUID, first, last int64) (segments []Segment, purged bool, err error) {
	var bases, ends []int64
	var blobs [][]byte
	err = s.scanOne(ctx, "read purged span", `SELECT r_purged, r_bases, r_ends, r_blobs FROM queen.log_purged_span_v1($1, $2, $3)`,
		[]any{partition, first, last}, &purged, &bases, &ends, &blobs)
	if err != nil {
		return nil, false, err
	}
	for i := range blobs {
		segments = append(segments, Segment{Base: bases[i], End: ends[i], Blob: blobs[i]})
	}
	return segments, purged, nil
}
