// Package fusion lets concurrent requests share one database transaction.
//
//	pushfusion  packs the pushes of many requests into shared segments
//	popfusion   claims for many pops of one consumer group
//	ackfusion   commits many full-batch acks
//
// Batcher, in this package, forms the batches of pops, acks, key operations and lease searches.
// Pushes have their own, since they also merge messages into segments.
//
// These packages may import cache, limits and dbcall.
package fusion
