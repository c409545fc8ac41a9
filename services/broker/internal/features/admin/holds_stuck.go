package admin

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
)

// readBytes limits the stored size of the segments that a listing holds in memory at once.
const readBytes = 8 << 20

// Stuck returns a page of a group's held partitions as JSON.
func (s *Holds) Stuck(ctx context.Context, f store.StuckFilter) ([]byte, error) {
	page, found, err := s.Store.Stuck(ctx, f)
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, missing("queue")
	}
	if err := s.readHeads(ctx, page.Partitions); err != nil {
		return nil, err
	}
	return json.Marshal(page)
}

// readHeads sets the transaction id of each head that is still stored, and clears its segment.
func (s *Holds) readHeads(ctx context.Context, partitions []store.StuckPartition) error {
	var keys []store.SegmentKey
	var heads []*store.StuckPartition
	for i := range partitions {
		if p := &partitions[i]; p.Segment != nil {
			keys, heads = append(keys, store.SegmentKey{PartitionID: *p.PartitionID, Base: *p.Segment}), append(heads, p)
			p.Segment = nil
		}
	}
	for len(keys) > 0 {
		segments, err := s.Store.SegmentsAt(ctx, keys, readBytes)
		if err != nil || len(segments) == 0 {
			return err
		}
		read := 0 // segments come in the order of the keys, without those that were deleted meanwhile
		for i, key := range keys {
			if seg, found := segments[key]; found {
				s.readHead(ctx, seg, heads[i])
				read = i + 1
			}
		}
		keys, heads = keys[read:], heads[read:]
	}
	return nil
}

// readHead needs no encryption key, because only payloads are encrypted. A damaged segment leaves the
// id unset, so that the other partitions are still listed.
func (s *Holds) readHead(ctx context.Context, seg store.Segment, p *store.StuckPartition) {
	var id string
	err := s.Reader.Unpack(seg.Blob, int(*p.Offset-seg.Base), 1, func(_ int, f segment.Frame) error {
		id = strings.Clone(f.TransactionID)
		return nil
	})
	if err != nil {
		s.Logger.ErrorContext(ctx, "segment not readable", slog.String(logging.KeyPartitionID, p.PartitionID.String()),
			slog.Int64(logging.KeyOffset, *p.Offset), logging.Err(err))
		return
	}
	p.TransactionID = &id
}
