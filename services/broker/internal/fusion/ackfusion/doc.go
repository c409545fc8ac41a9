// Package ackfusion commits full-batch acks, many to a transaction. The only effect of such an
// ack is to move one cursor to the end of its leased batch.
//
// Partitions are divided among shards by id, and each shard is a fusion.Batcher that runs one
// transaction at a time. The transaction holds the admission slot; the waiting requests are
// bounded by Gate.Enter and rejected after its MaxWait.
//
// A batch never waits for one cursor (invariant no-head-of-line-blocking). It skips locked
// cursors, and each of those is then committed alone, waiting for its lock. A batch of one row
// waits too, so after stuckTicks the shard starts the next batch beside it. A row whose cursor stays
// locked for dbcall.CursorWait is Rejected, and the caller repeats it by hash.
//
// An abort that certainly changed nothing is retried until Deadline. If the response of the
// database is lost, the result is Unknown. A permanent error splits the batch, so that only the
// row that caused it fails.
package ackfusion
