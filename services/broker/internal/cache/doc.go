// Package cache groups what a broker keeps in memory to save database work. Any of it may be
// stale or vanish at any instant without losing or reordering a message.
//
//	hotlist     which partitions may have messages for a consumer group
//	leases      the batches that this broker delivered under a lease
//	partitions  the queue and name of a partition id
//	settings    the options of each queue
//
// These packages may import each other, and no other package of the broker.
package cache
