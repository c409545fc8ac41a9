// Package dbcall holds what the broker's calls to the database have in common: retries, spans and metrics, and
// the texts that clients see for their errors.
//
// Three types let requests share a call. A Batcher combines the inputs of concurrent requests that have no place
// in a round: acks by hash, key operations, SQS calls and lease searches. A Cache reuses an expensive read, and a
// Refresher runs one in the background for all who have asked.
package dbcall
