package settle

import "github.com/queenmq/queen/services/internal/wire"

// Groups returns the positions of the items in each group, and those of the rejected items.
func Groups(items []wire.AckItem) (groups [][]int, rejected []int) {
	results := make([]wire.AckResult, len(items))
	for _, g := range split(items, results) {
		groups = append(groups, g.items)
		for n, i := range g.items {
			if g.partition.String() != items[i].PartitionID || g.lease != items[i].LeaseID || g.group != items[i].Group ||
				string(g.statuses[n]) != items[i].Status || len(g.hashes) != len(g.items) {
				panic("an item of another group")
			}
		}
	}
	for i := range results {
		if results[i].Error != "" {
			rejected = append(rejected, i)
		}
	}
	return groups, rejected
}
