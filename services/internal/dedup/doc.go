// Package dedup caches the dedup windows of partitions, so that a push does not search its window
// in SQL while it holds the partition lock (invariant no-dedup-scan-under-lock).
//
// The cache never rejects a message itself. For the hashes of a segment, Cache.Mark returns a
// watermark: within the window, none of them occurs at or below the offset Verified, except
// possibly in the sidecar rows listed in Suspects. Under the partition lock, SQL reads those rows
// by primary key, searches the offsets above Verified, and decides. A watermark belongs to a
// partition id, so SQL ignores it if the partition was recreated (invariant partition-identity).
//
// # States of a partition
//
// A partition is unknown until its state is read. It is then in one of these states:
//
//	absent      The partition does not exist. It is read again after a second, and a
//	            local write at offset 0 makes it ready.
//	windowless  The queue's window is 0. Mark returns VerifiedNone without reads for 30 s.
//	ready       All hashes from the start of the window up to verified are cached. tip is
//	            the highest offset known to exist, and the gap is tip - verified.
//	suppressed  The partition did not fit into the budget, and is not cached for 30 s.
//
// A ready partition changes in three ways. Wrote appends a local write that directly follows
// verified. A read appends the next page of the sidecar, which both loads a cold partition
// (hydration) and catches up with other writers. Finally, the entry is reset to unknown if the id
// changed, the window grew, or a local write shows that offsets were assigned twice, as happens
// after a failover that lost commits.
//
// Mark returns immediately if the gap is small enough for SQL to search in a fraction of a
// millisecond, and otherwise reads pages until it is. Concurrent callers take turns, so each page
// is read once and no background work is needed. After half a second Mark accepts a gap that SQL
// searches in well under 50 ms, and after Config.Wait it returns whatever is verified. The rows of
// a partition become visible in offset order, so reading them in order misses none.
//
// A partition's id, window and tip are read again after 30 s, or sooner while other writers are
// active. Between these reads the cache may not know what other brokers wrote, and SQL searches it.
// Refresh reads them for many partitions in one query. Such a read also closes a small gap, so a
// partition with few messages never needs a query of its own.
//
// A window that grew can go unnoticed for up to 30 s, unless ForgetQueue is called. SQL then ignores
// the watermark and searches the whole window. A failover can take commits back and assign their
// offsets again, so the owner of the cache must call Reset when the database changes, and must not
// send an earlier Mark to the new one (invariant one-database-at-a-time).
//
// # Memory
//
// The newest ids of a partition are in an open block, which stores 64 bits of each hash. A full
// block is sealed into 32 bits per hash in offset order, one bit per hash for the row boundaries,
// and a binary fuse filter. Up to 64 sealed blocks share a further filter. This totals 7 to 8 bytes
// per id (invariant dedup-memory). A hit yields the row that covers its offset. A block is dropped
// when its newest row is more than 5 s older than the window, and the open block drops its oldest
// rows a quarter at a time.
//
// When the budget is full, partitions that were unused for 5 s are evicted. A partition that still
// does not fit is suppressed: each Mark then reads its window page by page and compares the hashes
// directly. This is slow, but holds no lock.
//
// # Locks
//
// The lock order is entry.token, budget.reserveMu, and then either shard.mu or entry.mu, never
// both. Only entry.token is held during a database read.
package dedup
