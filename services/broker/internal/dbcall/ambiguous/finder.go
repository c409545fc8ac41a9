// Package ambiguous finds out whether a push whose response was lost has stored its messages, also in a
// queue without a dedup window. The push must have run under a fence. Once that is revoked, the push can
// no longer commit, so a search of the partition is final.
package ambiguous

import (
	"context"
	"math"
	"math/rand/v2"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/dedup"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
)

const (
	// clockSlack extends the search for stored messages, in case a clock was adjusted meanwhile.
	clockSlack = 5 * time.Second
	// sidecarPage is the number of offsets that the search reads in one call.
	sidecarPage = 64 << 10
)

// NewFence returns a random fence. It avoids the small numbers that other advisory locks use.
func NewFence() int64 { return math.MaxUint32 + rand.Int64N(math.MaxInt64-math.MaxUint32) }

// Finder searches the recent messages of partitions.
type Finder struct {
	Store  *store.Store
	Reader *segment.Reader
}

// Stored reports by message id which of the messages were written to a partition since the given time. It
// searches the sidecar, which every queue has, for their transaction ids, and compares the message ids of
// the matches.
func (f Finder) Stored(ctx context.Context, in dedup.Partition, since time.Time, messages []*segment.Frame) (map[uuid.UUID]bool, error) {
	stored := map[uuid.UUID]bool{}
	partition, start, err := f.Store.RecentStart(ctx, in.Tenant, in.Queue, in.Partition, max(time.Since(since), 0)+clockSlack)
	if err != nil || partition == uuid.Nil {
		return stored, err
	}
	byHash, ids := map[[segment.HashSize]byte]*segment.Frame{}, map[uuid.UUID]bool{}
	for _, m := range messages {
		byHash[segment.Hash(m.TransactionID)], ids[m.MessageID] = m, true
	}
	for after := start - 1; len(stored) < len(ids); {
		page, err := f.Store.SidecarPage(ctx, partition, after, sidecarPage)
		if err != nil || len(page.Bases) == 0 {
			return stored, err
		}
		var bases []int64 // of the segments to read
		page.Rows(func(base, end int64, hashes []byte) {
			for after = end; len(hashes) > 0; hashes = hashes[segment.HashSize:] {
				switch m := byHash[[segment.HashSize]byte(hashes)]; {
				case m == nil:
				case m.TransactionID == m.MessageID.String(): // generated, so no other message has it
					stored[m.MessageID] = true
				case len(bases) == 0 || bases[len(bases)-1] != base:
					bases = append(bases, base)
				}
			}
		})
		for _, base := range bases {
			if err := f.compare(ctx, partition, base, ids, stored); err != nil {
				return nil, err
			}
		}
	}
	return stored, nil
}

// compare adds those of ids that one segment contains to stored. If the segment is gone or damaged they
// are stored again, because a duplicate is better than a loss.
func (f Finder) compare(ctx context.Context, partition uuid.UUID, base int64, ids, stored map[uuid.UUID]bool) error {
	seg, found, err := f.Store.SegmentAt(ctx, partition, base)
	if !found {
		return err
	}
	_ = f.Reader.Unpack(seg.Blob, 0, int(seg.End-seg.Base+1), func(_ int, m segment.Frame) error {
		if ids[m.MessageID] {
			stored[m.MessageID] = true
		}
		return nil
	})
	return nil
}
