// Package retention deletes data according to each queue's retention options. Any number of
// replicas can run it. They take turns: whichever holds an advisory lock leads that one pass.
//
// Metrics, spans, logs and reports call a pass a cycle, and an unconsumed partition held.
//
// # Pass
//
// Every Interval, measured from start to start, a replica tries to take session lock 737001 on a
// dedicated connection. If another replica holds it, the pass is skipped. Otherwise the leader
// reads a plan, runs these phases in order, and releases the lock:
//
//	retention  deletes segments by the age rule (retentionSeconds) and, once every group
//	           has consumed them, by the consumed rule (completedRetentionSeconds)
//	txns       deletes sidecar rows older than both the dedup and the ack window, once
//	           the oldest of a partition has been due for a quarter of that window
//	eviction   deletes segments that waited longer than maxWaitTimeSeconds
//	cleanup    deletes empty partitions that were idle for CleanupDays or for their
//	           queue's partitionIdleSeconds, once a minute
//	metrics    deletes metrics and history rows older than MetricsDays, and the record of
//	           pushes older than a minute, in batches
//	walk       rescans partitions to repair wrong watermarks, once a minute
//	deletion   removes the rows of deleted queues and erased tenants
//	traces     deletes traces older than TraceDays, if that is set
//
// An old snapshot makes the plan and the metrics phase read ever more deleted rows. The interval is therefore
// at least twenty times as long as those take, up to a minute. Each pass also adjusts the fillfactor of two tables to it.
//
// If a phase fails, the later ones still run. The pass ends early only if the plan cannot be read,
// the session is lost or the process stops.
//
// A pass is not a transaction. Each statement commits on its own and, except in deletion, waits for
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
// and the next pass continues with the following queue. If a phase stopped while it was deleting,
// the next pass starts immediately.
//
// While other sessions are active, retention, txns, deletion and traces sleep YieldFactor times as
// long as they work, which protects the latency of pushes. Those pauses must not let a backlog grow.
// Retention, txns, eviction or traces is behind if it ran out of time while it was deleting, unless it
// spent most of that time on unconsumed partitions. No phase then sleeps until that one has finished a run.
// The age of the due rows is not used, because rows that a slow group has just consumed are old too.
//
// If a shared step fails, each of its partitions gets its own. A failure of those is handled as follows:
//
//	lock or statement timeout      counted; the partition goes on the retry list
//	other error                    the same, and the pass is reported as failed
//	ten consecutive errors that    the phase ends (for example, the schema is
//	may affect the whole database  missing)
//	session lost                   the pass ends
//
// If a page cannot be read, the error is counted and its queue waits for the next pass.
//
// A full disk fails no phase (invariant deleting-needs-no-space). A shared step that finds no room is
// followed by steps on single partitions, which write only what fits. The rescan repairs the rest later.
//
// # Retry list
//
// Each phase remembers up to RetryListMax partitions that were locked or failed. It skips them for
// RecheckMin, doubling up to RecheckMax. Eviction has a deadline to meet and uses EvictPause and
// EvictRecheckMax instead. They are retried after all other partitions of their queue, so they cannot
// starve the others. A step waits one second for its partition's lock; after one lock timeout, the
// rest of that phase waits only ShortLockWait. Partitions that do not fit on the list are tried in
// every pass.
//
// # Unconsumed partitions
//
// A partition that is due only by the consumed rule is unconsumed while its slowest group has not
// consumed the first segment, or if it has never had a group. An abandoned group can leave a million
// of them indefinitely, so they are not checked in every pass. Instead, the leader divides a
// queue's partitions, in page order, into ranges:
//
//	            aged            unconsumed ranges            fresh
//	|------------------------|------|-------|-----|------------------------|
//	                    age cutoff                           consumed cutoff
//
//	aged    checked first in every pass, because the age rule ignores groups
//	fresh   checked next in every pass; the unconsumed ones form a new last range
//	ranges  each is rechecked after RecheckMin, doubling up to RecheckMax, most overdue
//	        first; a deletion resets its delay; empty and small ranges are merged
//
// The ranges have no gaps. A partition that moves in the order, because its watermark was repaired
// or its first segments were deleted, falls into one of them and is found at that range's next
// check. A range takes about 80 bytes for up to 1000 partitions. This state is only in memory, and
// a new leader rebuilds it.
//
// # Evictions
//
// An eviction should wait neither for the next pass nor for a backlog. After the eviction phase,
// the leader reads when the next eviction is due. If that is before the next pass, it makes an
// eviction-only run (lock, plan, eviction, release) at that time, at most once a second. Within a
// pass, other phases stop after ScanTime when an eviction is due. An eviction is therefore at most
// about four seconds late. A failed pass does not cancel the scheduled run. With run-once, phases
// do not stop for evictions.
//
// # Logs and metrics
//
// A pass is logged at info level if it deleted something, and at debug level otherwise.
// Eviction-only runs are included in the next pass's line. Errors of passes and of the lock
// release are logged at most once per ErrorLogInterval. Errors of the metrics purge do not fail the
// pass and are logged at most once per PurgeLogInterval. Metrics and spans are per phase. The
// gauges of due work have no value on a replica whose last pass was skipped or ended early; the
// time since the last success is always exported.
//
// The leader gauge is 1 on the replica that leads the current pass or led the latest one. Each
// leader records itself in the database, and a scrape of an earlier leader reads that record.
package retention
