// Package spool keeps pushed messages on disk while the database is away or push maintenance is on,
// and stores them afterwards, once and in order. It wraps the router of the push service.
//
// # Where a push goes
//
//	the database is away, or maintenance is on   to disk, after the pushes that arrived earlier
//	the spool holds one of its partitions        to disk, at half the rate of the drain, or to the
//	                                             database as soon as the drain has caught up
//	otherwise                                    to the database; what fails there goes to disk
//
// The database counts as away when a call finds it unreachable, full or read-only, or when a call is
// slow and a test write does not commit in time. The first test write that commits ends the outage.
//
// # Exactly once
//
// The drain reads the oldest file in rounds. A round is one transaction, which also compares and
// advances the file's position in queen.spool_files.
//
// The time between two outages is a period. An outage interrupts all running pushes, and those may
// have committed or may still commit. Their records name the fence under which they ran. The drain
// revokes it, which ends that uncertainty, and then looks for the message ids among the recent
// messages of the partition. If those have been deleted, the message goes to the folder failed.
//
// # Suspended tenants
//
// Before a round, the drain copies the file's remaining records of each suspended tenant to that tenant's
// folder, and skips them from then on. A resumed tenant's files are drained before the next file of the main
// folder, and its pushes go behind them. The records of an erased tenant are skipped without a copy.
//
// A report tells a split which tenants have messages here. It counts them after the set of suspended tenants
// is on disk and all writes that began under an earlier set have ended.
package spool
