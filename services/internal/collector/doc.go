// Package collector keeps per-queue statistics and writes them to PostgreSQL, together with the
// state of the process.
//
// Counting a request takes one lock on one shard of Counters, regardless of its number of messages.
// A Collector takes the counts every Config.Flush and once more when it stops. Each flush has an
// id, is written atomically, and is retried with the same id until it is stored, so a failure
// neither loses nor doubles a count. Counting continues in the meantime.
//
// Memory is bounded by the number of queues tracked at once. An additional queue triggers an early
// flush, and until then counts only towards the process totals.
package collector
