// Package fusion lets concurrent requests share one database transaction.
//
//	pushfusion  packs the pushes of many requests into shared segments
//	popfusion   claims for many pops of one consumer group
//	ackfusion   commits many full-batch acks
//
// These packages may import cache, limits and dbcall.
package fusion
