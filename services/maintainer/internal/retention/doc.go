// Package retention deletes data according to each queue's retention options. Any number of
// replicas can run it. They take turns: whichever holds an advisory lock leads that one cycle.
//
// # Cycle
//
// Every Interval, measured from start to start, a replica tries to take session lock 737001 on a
// dedicated connection. If another replica holds it, the cycle is skipped. Otherwise the leader
// reads a plan, runs these phases in order, and releases the lock:
//
//	retention  deletes segments by the age rule (retentionSeconds) and, once every group
//	           has consumed them, by the consumed rule (completedRetentionSeconds)
//	txns       deletes sidecar rows older than both the dedup and the ack window, once
//	           the oldest of a partition has been due for a quarter of that window
//	eviction   deletes segments that waited longer than maxWaitTimeSeconds
//	cleanup    deletes empty partitions that were idle for CleanupDays, once a minute
//	metrics    deletes metrics and history rows older than MetricsDays, and the record of
//	           pushes older than a minute, in batches
//	walk       rescans partitions to repair wrong watermarks, once a minute
//	deletion   removes the rows of deleted queues and erased tenants
//	traces     deletes traces older than TraceDays, if that is set
//
// If a phase fails, the later ones still run. The cycle ends early only if the plan cannot be read,
// the session is lost or the process stops.
//
// A cycle is not a transaction. Each statement commits on its own and, except in deletion, waits for
// at most one partition. All statements run on the connection that holds the lock, so a leader that
// loses the lock cannot continue and two leaders never overlap. The server ends the session of a
// leader that is idle for ten seconds.
//
// The plan is one statement, so all cutoffs derive from one now(). It lists the queues that have
// something due, without reading segments. The schedules of cleanup and walk are stored in the
// database, because leadership moves between replicas.
//
// # Pages and steps
//
// The first three phases read the partitions of each planned queue in pages of 1000, ordered by
// their oldest row. A page shows which partitions have deletable rows without reading segments.
// These are processed in id order, in steps of at most BatchSize rows.
//
// Up to 100 partitions share a step, which finishes those with few due rows and waits for no lock.
// Partitions that did not fit into it go to the next one. Those that are deep or locked get steps of
// their own right after it. A step blocks pushes to its partitions, so one that exceeds StepTime is
// followed by steps with fewer rows and partitions.
//
// In txns, queues with the same window and fewer than 100 due partitions each also share steps with one
// another, except with run-once. A queue that those steps do not finish keeps its own turn. One whose
// rows are still accumulating costs no statement, because the plan has the time of its oldest row.
//
// The work is shared fairly (invariant retention-fairness). A queue gets QueueSlice at a time while
// others wait. A phase stops after PhaseTime, or after ScanTime if it has found nothing to delete,
// and the next cycle continues with the following queue. If a phase stopped while it was deleting,
// the next cycle starts immediately.
//
// While other sessions are active, retention, txns, deletion and traces sleep YieldFactor times as
// long as they work, which protects the latency of pushes. Those pauses must not let a backlog grow.
// Retention, txns, eviction or traces is behind if it ran out of time while it was deleting, unless it
// spent most of that time on held partitions. No phase then sleeps until that one has finished a run.
// The age of the due rows is not used, because rows that a slow group has just consumed are old too.
//
// If a shared step fails, each of its partitions gets its own. A failure of those is handled as follows:
//
//	lock or statement timeout      counted; the partition goes on the retry list
//	other error                    the same, and the cycle is reported as failed
//	ten consecutive errors that    the phase ends (for example, the schema is
//	may affect the whole database  missing)
//	session lost                   the cycle ends
//
// If a page cannot be read, the error is counted and its queue waits for the next cycle.
//
// A full disk fails no phase (invariant deleting-needs-no-space). A shared step that finds no room is
// followed by steps on single partitions, which write only what fits. The rescan repairs the rest later.
//
// # Retry list
//
// Each phase remembers up to RetryListMax partitions that were locked or failed. It skips them for
// HeldMin, doubling up to HeldMax. Eviction has a deadline to meet and uses EvictPause and
// EvictHeldMax instead. They are retried after all other partitions of their queue, so they cannot
// starve the others. A step waits one second for its partition's lock; after one lock timeout, the
// rest of that phase waits only ShortLockWait. Partitions that do not fit on the list are tried in
// every cycle.
//
// # Held partitions
//
// A partition that is due only by the consumed rule is held while its slowest group has not
// consumed the first segment, or if it has never had a group. An abandoned group can hold a million
// partitions indefinitely, so they are not checked in every cycle. Instead, the leader divides a
// queue's partitions, in page order, into ranges:
//
//	            aged               held ranges               fresh
//	|------------------------|------|-------|-----|------------------------|
//	                    age cutoff                           consumed cutoff
//
//	aged    checked first in every cycle, because groups cannot hold them
//	fresh   checked next in every cycle; the held ones form a new last range
//	ranges  each is rechecked after HeldMin, doubling up to HeldMax, most overdue
//	        first; a deletion resets its delay; empty and small ranges are merged
//
// The ranges have no gaps. A partition that moves in the order, because its watermark was repaired
// or its first segments were deleted, falls into one of them and is found at that range's next
// check. A range takes about 80 bytes for up to 1000 partitions. This state is only in memory, and
// a new leader rebuilds it.
//
// # Evictions
//
// An eviction should wait neither for the next cycle nor for a backlog. After the eviction phase,
// the leader reads when the next eviction is due. If that is before the next cycle, it makes an
// eviction-only run (lock, plan, eviction, release) at that time, at most once a second. Within a
// cycle, other phases stop after ScanTime when an eviction is due. An eviction is therefore at most
// about four seconds late. A failed cycle does not cancel the scheduled run. With run-once, phases
// do not stop for evictions.
//
// # Logs and metrics
//
// A cycle is logged at info level if it deleted something, and at debug level otherwise.
// Eviction-only runs are included in the next cycle's line. Errors of cycles and of the lock
// release are logged at most once per ErrorLogInterval. Errors of the metrics purge do not fail the
// cycle and are logged at most once per PurgeLogInterval. Metrics and spans are per phase. The
// gauges of due work have no value on a replica whose last cycle was skipped or ended early; the
// time since the last success is always exported.
//
// The leader gauge is 1 on the replica that leads the current cycle or led the latest one. Each
// leader records itself in the database, and a scrape of an earlier leader reads that record.
package retention
