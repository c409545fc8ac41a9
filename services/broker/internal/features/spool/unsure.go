package spool

import (
	"context"
	"maps"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/services/broker/internal/produce"
)

// dropStored removes the messages that an interrupted push has stored. unknown means that it may also have stored one
// of the others.
func (d *drain) dropStored(ctx context.Context, batches []*batch) (unknown bool, _ error) {
	revoked := map[int64]bool{}
	for _, b := range batches {
		if b.unsure == nil {
			continue
		}
		for _, fence := range b.unsure {
			if revoked[fence] {
				continue
			}
			if err := d.Finder().Revoke(ctx, fence); err != nil {
				return false, err
			}
			revoked[fence] = true
		}
		outcomes, err := d.find(ctx, b)
		if err != nil {
			return false, err
		}
		b.found = b.drop(func(i int) bool { return outcomes[b.frames[i].MessageID] == produce.WasStored })
		unknown = unknown || slices.Contains(slices.Collect(maps.Values(outcomes)), produce.Undecided)
	}
	return unknown, nil
}

// find returns the outcomes of the unsure messages of a batch.
func (d *drain) find(ctx context.Context, b *batch) (map[uuid.UUID]produce.Found, error) {
	var unsure []*segment.Frame
	for i := range b.frames {
		if f := &b.frames[i]; b.unsure[f.MessageID] != 0 {
			unsure = append(unsure, f)
		}
	}
	return d.Finder().Find(ctx, b.to, b.since, unsure)
}
