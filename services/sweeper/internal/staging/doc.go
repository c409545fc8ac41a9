// Package staging moves the messages that queen.send and schedules have staged into the log.
//
// # The loop
//
// A pass begins with one probe. It then fires due schedules, promotes due delayed rows and moves one
// batch, each as a bounded step. The next pass follows at once while work is left, after busyPoll
// while messages keep coming, and otherwise after a second or at the next due time.
//
// # A move
//
// A move reads the first rows of some shards without locks, packs a segment for each partition, and
// stores the segments with a statement that also deletes their rows. A segment is stored only if all
// its rows are still there (invariant staged-order). The sweeper holds no lock and no lease between
// statements, so it may be killed or frozen anywhere, and it need not know the result of a call.
//
// A batch that cannot take all waiting rows is shared among tenants and queues (invariant
// staged-fairness). SQL divides its rows and bytes, and share its partitions.
//
// During a backlog, two moves run at once, on different shards. Sweepers share a backlog by
// starting at random shards. If two read the same rows, one finds them stale and
// leaves the partition alone for a while.
//
// # Postponed partitions
//
// A partition that cannot be written is postponed: reads leave its rows out, so that those behind them in
// the shard are reached, and it is tried again with backoff. That applies to a locked partition, a
// missing key and an error that may pass. That state is in memory and concerns only this sweeper.
//
// A call that fails is repeated in halves until the cause is found. Only a single row with a permanent
// error becomes a dead letter.
package staging
