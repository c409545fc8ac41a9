// Package timers runs the sweeper's loop: it fires due timers, and schedules the pruning of expired
// keys and the measurement of usage. Any number of processes can run it at once. Rows are claimed
// with SKIP LOCKED, so there is no leader and no advisory lock.
//
// # Cycle
//
//	probe -> drain -> key maintenance -> sleep
//
// The probe is one read-only call that returns the database time, the time of the next timer and
// the number of due timers. The drain claims and fires them. Key maintenance (package kv) runs in
// the background.
//
// The sleep depends on the cycle's outcome: MinSleep while there is work, a random time after an
// empty claim, otherwise until the next timer, and never more than MaxSleep. A hint from a broker
// can shorten it, but correctness does not depend on hints. All due times are database times, so a
// wrong clock on this host has no effect.
//
// # Drain
//
// A drain collects up to FireClaims claims or MaxFireBytes, packs one segment per partition, and
// fires at most FirePartitions segments per call. Collecting claims pays because the cost of a fire
// depends mostly on its number of partitions. The next batch is claimed while the previous one is
// fired. Claiming stops after CycleMaxRows timers, after half of the lease, or when an operator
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
//	stale      a timer of the segment is no longer leased; the others are released at once
//	transient  released for TransientBackoff without using an attempt; the drain ends
//	permanent  retried per segment, then per timer; a timer that still fails uses an
//	           attempt, backs off, and is dead-lettered after MaxAttempts
//	schema     (SQLSTATE class 42) uses an attempt, but never dead-letters a timer
//	unknown    the response was lost; not retried, the release shows which timers fired
//
// A timer that cannot be packed (invalid zstd, or a field that is too long) counts as a permanent
// failure and is left out of its segment.
//
// # Order
//
// With one sweeper, a partition receives its timers in order of due time, for any backlog and any
// Parallelism: each claim takes the earliest due timers, and a partition always goes to the same
// worker. This applies to timers that were scheduled before the drain reached their due time. After
// an outage, the next probe first puts the interrupted timers back in that order. Order is not
// guaranteed:
//
//   - for timers whose lease expired, or that were released after another failure or slow packing;
//   - when two sweepers fire into the same partition concurrently;
//   - between claims, while one shard holds more than its share of the earliest quarter of
//     a claim, which happens when many queues use the same timer key;
//   - when FireRatePerTenant is below that share (8, or 1/64 of a claim of more than 512).
//
// # Backpressure
//
// While database calls fail, each cycle doubles the sleep and halves the claim size, and first the
// prune and then the rollup are skipped. If timers fall further behind although cycles reach their
// limits, only the skipping applies. Firing stops only through the operator's switch, which is read
// every second.
//
// # Shutdown
//
// The fire in progress gets StopGrace to finish. All other claimed timers are released, so that
// another sweeper can take them immediately.
package timers
