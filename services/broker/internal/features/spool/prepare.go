package spool

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/pkg/dedup"
	"github.com/queenmq/queen/pkg/envelope"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
)

const (
	// workers is the number of batches that are packed, or whose dedup windows are loaded, at once.
	workers = 4
	// smallWindow is the number of transaction ids up to which the database checks a partition's whole
	// window. That is faster than loading it into the cache, and as short as the check above a
	// watermark (invariant no-dedup-scan-under-lock).
	smallWindow = 64
)

var errPack = errors.New("pack a segment")

// prepare packs the batches and attaches their dedup watermarks. With reread it packs all of them
// again, by options that it reads from the database.
//
// Generated ids are checked too, because the producer has learnt them and may have pushed them to
// another broker.
func (d *drain) prepare(ctx context.Context, batches []*batch, reread bool) ([]store.PushSegment, error) {
	err := inParallel(batches, func(b *batch) error {
		if b.segment.Count > 0 && !reread {
			return nil
		}
		return d.pack(ctx, b, reread)
	})
	if err != nil {
		return nil, err
	}
	var cold []*batch
	for _, b := range batches {
		m, ok := d.Dedup.TryMark(b.to, b.segment.Hashes)
		if !ok {
			m, cold = dedup.Mark{Verified: store.VerifiedNone}, append(cold, b)
		}
		b.setWatermark(m)
	}
	if len(cold) > 0 {
		err = d.loadWatermarks(ctx, cold)
	}
	return segmentsOf(batches), err
}

// loadWatermarks loads the dedup windows that are not small.
func (d *drain) loadWatermarks(ctx context.Context, cold []*batch) error {
	sizes, err := d.Store.ProbeSizes(ctx, segmentsOf(cold))
	if err != nil {
		return err
	}
	var large []*batch
	for i, size := range sizes {
		if size > smallWindow {
			large = append(large, cold[i])
		}
	}
	return inParallel(large, func(b *batch) error {
		b.setWatermark(d.Dedup.Mark(ctx, b.to, b.segment.Hashes))
		return nil
	})
}

func (b *batch) setWatermark(m dedup.Mark) {
	s := &b.segment
	s.PartitionID, s.Window, s.Verified, s.Suspects = m.PartitionID, m.Window, m.Verified, m.Suspects
}

func segmentsOf(batches []*batch) []store.PushSegment {
	segments := make([]store.PushSegment, len(batches))
	for i, b := range batches {
		segments[i] = b.segment
	}
	return segments
}

// inParallel calls fn for the batches and returns the first error.
func inParallel(batches []*batch, fn func(*batch) error) error {
	var group errgroup.Group
	for first := range min(workers, len(batches)) {
		group.Go(func() (err error) {
			for i := first; i < len(batches) && err == nil; i += workers {
				err = fn(batches[i])
			}
			return err
		})
	}
	return group.Wait()
}

// checkKey keeps a broker that cannot encrypt from draining into a queue that should be encrypted. A missing
// key or an old key shows that the installation encrypts.
func (d *drain) checkKey(ctx context.Context, b *batch) error {
	if d.Settings.HasKey() || d.KeyWatch.Err() == nil && len(d.Keys.IDs()) == 0 {
		return nil
	}
	q, err := d.Settings.Get(ctx, b.to.Tenant, b.to.Queue)
	if q.EncryptionEnabled {
		return fmt.Errorf("queue %q encrypts, so set QUEEN_ENCRYPTION_KEY: %w", b.to.Queue, envelope.ErrUnknownKey)
	}
	return err
}

func (d *drain) pack(ctx context.Context, b *batch, reread bool) error {
	if err := d.checkKey(ctx, b); err != nil {
		return err
	}
	key := d.Settings.Key(ctx, b.to.Tenant, b.to.Queue, reread)
	packed, err := d.Packer.Build(segment.Destination{Tenant: b.to.Tenant, Queue: b.to.Queue, Partition: b.to.Partition, Key: key}, b.frames)
	if err != nil {
		return fmt.Errorf("%w: %w", errPack, err)
	}
	b.segment = store.PushSegment{
		Tenant: b.to.Tenant, Queue: b.to.Queue, Partition: b.to.Partition, Count: packed.Count, Hashes: packed.Hashes, Blob: packed.Blob,
	}
	return nil
}
