package watch

import (
	"context"
)

// GroupLagsPaged is GroupLags with the given page size.
func (d Database) GroupLagsPaged(ctx context.Context, maxQueues, partitions int) ([]GroupLag, error) {
	return d.groupLags(ctx, maxQueues, partitions)
}
