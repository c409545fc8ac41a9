package main

import (
	"context"
	"fmt"
	"slices"
)

// The size of the large example.
const (
	largeQueues     = 1000
	largePartitions = 100_000
)

const itemsPerPush = 2000

// fillLarge creates queues with one message in each partition and one group each. Half of the
// partitions are in the first queue, and the rest are spread over all queues.
func fillLarge(ctx context.Context, api *client, queues, partitions int) error {
	name := func(i int) string {
		return fmt.Sprintf("store-%03d.%s", i/4, [...]string{"orders", "payments", "returns", "reviews"}[i%4])
	}
	items := make([]item, partitions)
	for i := range items {
		queue := 0
		if half := partitions / 2; i >= half {
			queue = (i - half) * queues / (partitions - half)
		}
		items[i] = item{name(queue), fmt.Sprintf("account-%06d", i), "opened", object{"type": "account.opened", "account": i}}
	}
	for chunk := range slices.Chunk(items, itemsPerPush) {
		if err := api.push(ctx, chunk, nil); err != nil {
			return err
		}
	}
	for i := range queues {
		if _, err := api.pop(ctx, name(i), "indexer", "batch=10&partitions=10&autoAck=true"); err != nil {
			return err
		}
	}
	return api.post(ctx, "/api/v1/stats/refresh", nil)
}
