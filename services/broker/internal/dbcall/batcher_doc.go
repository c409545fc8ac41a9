// Package fusion lets concurrent requests share one database transaction.
//
//	round       commits the pending pushes, acks and claims of all queues together
//	pushfusion  packs the pushes of many requests into shared segments, and forms the bundle of a round
//
// Batcher, in this package, forms the batches of what has no place in a round: acks by hash, key
// operations, SQS calls and lease searches.
//
// These packages may import cache, limits and dbcall.
package dbcall
