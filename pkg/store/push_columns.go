package store

import (
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"
)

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
