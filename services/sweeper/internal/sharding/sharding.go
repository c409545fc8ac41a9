// Package sharding numbers the shards of the tables of keys, timers and staged messages.
package sharding

// Count is the number of shards. It can never change.
const Count = 64

// From returns all shard numbers, starting at first. Sweepers start at different shards so that
// they do not contend for the same rows.
func From(first int) []int16 {
	shards := make([]int16, Count)
	for i := range shards {
		shards[i] = int16(((first+i)%Count + Count) % Count)
	}
	return shards
}
