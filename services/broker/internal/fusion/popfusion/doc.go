// Package popfusion lets the pops of one consumer group share transactions, and throttles a
// busy group so that it does not claim its messages in small batches.
//
// # Shared claims
//
// Single-partition pops wait in a fusion.Batcher for their (tenant, queue, group). A batch takes
// an admission slot and then up to MaxClaims pops. Only then does each pop name its partition,
// so partitions stay available to others until the slot is acquired. One call claims for all
// pops, each under its own lease. The outcome for a pop is one of:
//
//	NoPartition  no partition was left for it
//	Served       messages were claimed
//	Missed       its partition returned nothing; the pop claims it alone
//	an error     disconnect, MaxWait or overload; nothing was claimed
//
// The messages of a batch are in memory together, so its claims share one byte limit and add up
// their limits on stored bytes. A group runs one batch at a time, unless that takes longer than
// stuckAfter. If a call fails for a reason that may lie in one partition, all its pops miss.
//
// When several batches in a row only miss, the group stops sharing for a time that doubles up to
// a second. An occasional miss comes from the claims of other brokers and changes nothing.
//
// # Throttle
//
// A call costs nearly the same for one message as for fifty. So while no pop of a group gets a full
// batch, its calls are spaced by paceFactor times the duration of a call, up to MaxPace. Calls get
// slower under load, and the interval grows with them. There is no delay unless the database is
// busy (admission.Gate.Delay), and none for the first call after an idle period, after a full batch
// (unless the two calls before it had none), or for a group whose partitions have waited longer
// than the throttle explains. Pops of several partitions claim alone under the same throttle.
package popfusion
