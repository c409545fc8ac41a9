package spool

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/segment"
)

const (
	// clockSlack extends the search for stored messages, in case a clock was adjusted meanwhile.
	clockSlack = 5 * time.Second
	// sidecarPage is the number of offsets that the search reads in one call.
	sidecarPage = 64 << 10
)

// dropStored removes the messages of a round that an interrupted push has stored.
func (d *drain) dropStored(ctx context.Context, r *round) error {
	revoked := map[int64]bool{}
	for _, b := range r.batches {
		if b.unsure == nil {
			continue
		}
		for _, fence := range b.unsure {
			if revoked[fence] {
				continue
			}
			if err := d.Store.RevokeFence(ctx, fence); err != nil {
				return err
			}
			revoked[fence] = true
		}
		stored, err := d.findStored(ctx, b)
		if err != nil {
			return err
		}
		b.found = b.drop(func(i int) bool { return stored[b.frames[i].MessageID] })
	}
	return nil
}

// findStored returns the ids of the unsure messages that are in their partition. It searches the
// sidecar, which every queue has, for their transaction ids, and compares the message ids of the
// matches.
func (d *drain) findStored(ctx context.Context, b *batch) (map[uuid.UUID]bool, error) {
	stored := map[uuid.UUID]bool{}
	partition, start, err := d.Store.RecentStart(ctx, b.to.Tenant, b.to.Queue, b.to.Partition, max(time.Since(b.since), 0)+clockSlack)
	if err != nil || partition == uuid.Nil {
		return stored, err
	}
	wanted := map[[segment.HashSize]byte]*segment.Frame{}
	for i := range b.frames {
		if f := &b.frames[i]; b.unsure[f.MessageID] != 0 {
			wanted[segment.Hash(f.TransactionID)] = f
		}
	}
	for after := start - 1; len(stored) < len(b.unsure); {
		page, err := d.Store.SidecarPage(ctx, partition, after, sidecarPage)
		if err != nil || len(page.Bases) == 0 {
			return stored, err
		}
		var bases []int64 // of the segments to read
		page.Rows(func(base, end int64, hashes []byte) {
			for after = end; len(hashes) > 0; hashes = hashes[segment.HashSize:] {
				switch f := wanted[[segment.HashSize]byte(hashes)]; {
				case f == nil:
				case f.TransactionID == f.MessageID.String(): // generated, so no other message has it
					stored[f.MessageID] = true
				case len(bases) == 0 || bases[len(bases)-1] != base:
					bases = append(bases, base)
				}
			}
		})
		for _, base := range bases {
			if err := d.compare(ctx, b, partition, base, stored); err != nil {
				return nil, err
			}
		}
	}
	return stored, nil
}

// compare adds the unsure messages that one segment contains to stored. If the segment is gone or
// damaged they are stored again, because a duplicate is better than a loss.
func (d *drain) compare(ctx context.Context, b *batch, partition uuid.UUID, base int64, stored map[uuid.UUID]bool) error {
	seg, found, err := d.Store.SegmentAt(ctx, partition, base)
	if !found {
		return err
	}
	_ = d.Reader.Unpack(seg.Blob, 0, int(seg.End-seg.Base+1), func(_ int, f segment.Frame) error {
		if b.unsure[f.MessageID] != 0 {
			stored[f.MessageID] = true
		}
		return nil
	})
	return nil
}
