package store

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// SegmentKey names one stored segment.
type SegmentKey struct {
	PartitionID uuid.UUID
	Base        int64
}

// SegmentsAt reads segments by key, up to maxBytes in total but at least one (log_segments_at_v1).
// Segments that retention has deleted are omitted.
func (s *Store) SegmentsAt(ctx context.Context, keys []SegmentKey, maxBytes int64) (map[SegmentKey]Segment, error) {
	pids, bases := make([]uuid.UUID, len(keys)), make([]int64, len(keys))
	for i, k := range keys {
		pids[i], bases[i] = k.PartitionID, k.Base
	}
	var found map[SegmentKey]Segment
	err := sqlcall.ForAll(s.db).Do(ctx, "read segments", func(ctx context.Context, conn *pgx.Conn) error {
		found = make(map[SegmentKey]Segment, len(keys))
		rows, err := conn.Query(ctx,
			`SELECT r_ord, r_base, r_end, r_created, r_blob FROM queen.log_segments_at_v1($1, $2, $3)`, pids, bases, maxBytes)
		if err != nil {
			return err
		}
		var ord int
		var seg Segment
		_, err = pgx.ForEachRow(rows, []any{&ord, &seg.Base, &seg.End, &seg.CreatedAt, &seg.Blob}, func() error {
			found[keys[ord-1]] = seg
			seg.Blob = nil // so that the next row does not reuse this buffer
			return nil
		})
		return err
	})
	return found, err
}
