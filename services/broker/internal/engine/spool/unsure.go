package spool

import (
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/services/broker/internal/dbcall/ambiguous"
)

// dropStored removes the messages that an interrupted push has stored.
func (d *drain) dropStored(ctx context.Context, batches []*batch) error {
	revoked := map[int64]bool{}
	for _, b := range batches {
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

// findStored returns the ids of the unsure messages that are in their partition.
func (d *drain) findStored(ctx context.Context, b *batch) (map[uuid.UUID]bool, error) {
	var unsure []*segment.Frame
	for i := range b.frames {
		if f := &b.frames[i]; b.unsure[f.MessageID] != 0 {
			unsure = append(unsure, f)
		}
	}
	return ambiguous.Finder{Store: d.Store, Reader: d.Reader}.Stored(ctx, b.to, b.since, unsure)
}
