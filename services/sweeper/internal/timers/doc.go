// Package timers runs the sweeper's loop: it fires due timers, and schedules the pruning of expired
// keys and the measurement of usage. Any number of processes can run it at once. Rows are claimed
// with SKIP LOCKED, so there is no leader and no advisory lock.
//
// Metrics and variables call a pass of the loop a cycle.
//
// # Pass
//
//	probe -> drain -> key maintenance -> sleep
//
// The probe is one read-only call that returns the database time, the time of the next timer and
// the number of due timers. The drain claims and fires them. Key maintenance (package kv) runs in
// the background.
//
// The sleep depends on the pass's outcome: MinSleep while there is work, a random time after an
// empty claim, otherwise until the next timer, and never more than MaxSleep. A hint from a broker
// can shorten it, but correctness does not depend on hints. All due times are database times, so a
// wrong clock on this host has no effect.
//
// # Drain
//
// A drain collects up to FireClaims claims or MaxFireBytes, packs one segment per partition, and
// fires at most FirePartitions segments per call. Collecting claims pays because a backlog's
// claims cover few partitions each. The next timers are claimed while the previous ones are
// fired. Claiming stops after PassMaxRows timers, after half of the lease, or when an operator
// disables firing.
//
// # Yielding to other work
//
// Pushes are more sensitive to latency than a timer backlog. After working for YieldCheckAfter, a
// drain checks whether sessions other than sweepers are active. While they are, it makes one small
// call at a time (one partition, or a quarter of a claim) and then sleeps YieldFactor times as long
// as the call took. It does not yield before its first fire or after half of its lease. It also
// stops yielding once timers have been late for YieldLimit, until it has caught up.
//
// # Results of a fire
//
//	fired      one commit stores the messages and deletes the timers; brokers get a hint
//	stale      a timer of the segment is no longer leased, an earlier timer is not delivered
//	           yet, or the partition stays locked; the timers are released
//	transient  released for TransientBackoff without using an attempt; the drain ends
//	permanent  retried per segment, then in halves; a timer that still fails uses an
//	           attempt, backs off, and is dead-lettered after MaxAttempts
//	schema     (SQLSTATE class 42) uses an attempt, but never dead-letters a timer
//	unknown    the response was lost; not retried, the release shows which timers fired
//
// A timer that cannot be packed (invalid zstd, or a field that is too long) counts as a permanent
// failure. The later timers of its partition wait until it is dead-lettered.
//
// # Order
//
// The database keeps each partition's timers in order, for any number of sweepers (invariant
// timer-order). A claim takes a partition's first timers, and passes over a partition that is still
// claimed. A fire that would overtake an earlier timer is stale. The sweeper only has to keep the
// order of a claim within a segment, and gives a partition to one worker so that its segments are
// fired one after another.
//
// # Backpressure
//
// While database calls fail, each pass doubles the sleep and halves the claim size, and first the
// prune and then the rollup are skipped. If timers fall further behind although passes reach their
// limits, only the skipping applies. Firing stops only through the operator's switch, which is read
// every second.
//
// # Shutdown
//
// The fire in progress gets StopGrace to finish. All other claimed timers are released, so that
// another sweeper can take them immediately.
package timers
