package pop

import (
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/cache/tails"
)

const (
	// largeBlob is from how many bytes on a segment is sooner named than sent.
	largeBlob = 8 << 10
	// namedSegments is how many of the newest segments of a partition a claim names.
	namedSegments = 4
)

// written are large segments that this broker has stored lately: a claim names them, and
// the database leaves their blobs out.
type written struct {
	keys  []store.KnownSegment
	blobs [][]byte
}

// writtenTo collects them for some partitions.
func (p *poll) writtenTo(partitions []uuid.UUID) (w written) {
	for _, partition := range partitions {
		for _, s := range p.Tails.Newest(partition, namedSegments) {
			if len(s.Blob) >= largeBlob {
				w.keys, w.blobs = append(w.keys, keyOf(partition, &s)), append(w.blobs, s.Blob)
			}
		}
	}
	return w
}

func keyOf(partition uuid.UUID, s *tails.Segment) store.KnownSegment {
	return store.KnownSegment{PartitionID: partition, Base: s.Base, CreatedAt: s.CreatedAt.UTC().Format(createdAt)}
}

// complete puts the blobs into what was claimed of a partition, but for one that is at hand
// decoded, and has the partition followed when a large segment was read to its end.
func (p *poll) complete(c *store.Popped, w *written) {
	for i := range c.Segments {
		s := &c.Segments[i]
		key := store.KnownSegment{PartitionID: c.PartitionID, Base: s.Base, CreatedAt: s.CreatedAt}
		if at := slices.Index(w.keys, key); at >= 0 && p.decoded(key, s) == nil {
			s.Blob = w.blobs[at]
		}
		if len(s.Blob) >= largeBlob && s.Start+s.Take == s.Count {
			p.Tails.Passed(c.PartitionID, s.Base+int64(s.Count)-1)
		}
	}
}
