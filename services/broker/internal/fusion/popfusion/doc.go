// Package popfusion lets the pops of one consumer group share transactions, and
// keeps a busy group from claiming its messages in crumbs.
//
// # Flights
//
// A pop of one partition waits at the departure of its (tenant, queue, group). A flight
// takes an admission slot, then all that wait, up to MaxClaims; only now each of
// them names its partition, so that partitions stay ready for others until the slot is there.
// One call claims for all, each its own partition under its own lease:
//
//	waiting --flight--> boarding --no lane left----> NoPartition
//	   |                   |-----claimed------------> Served
//	   |                   '-----lane gave nothing--> Missed: ask for it alone
//	   '--client left, MaxWait passed, overloaded---> error, nothing was claimed
//
// The messages of a flight are in memory together, so that its claims share a bound
// on bytes, and add up their bounds on stored bytes.
// A group has one flight at a time, so that those who come meanwhile go
// together with the next one. A flight that takes longer than stuckAfter no longer keeps
// others from starting. When a call fails for a reason that may lie in one of the
// partitions, all of them count as missed, so that each goes alone. A group of which
// several flights in a row only miss (its queue holds messages back, which the
// shared claim does not do) is not fused for a while, which doubles up to a second; one
// that misses now and then meets the claims of other brokers, and gains all the more
// from sharing its own.
//
// # Pace
//
// Departures of a group none of whose pops got all that it asked for keep an interval of
// paceFactor times what such a call takes, at most MaxPace: a call costs nearly the same
// for one message as for fifty, and while the processors are busy the messages of a moment
// later come along. Calls get slow with load, so the interval does too. Immediate are the
// first departure after a rest, one after a full batch unless the two calls before had none,
// and those of a group that is behind: whose partitions wait for longer than the pace explains.
// A pop of several partitions goes alone and keeps the same pace.
//
// Where other brokers claim for the group too, its last departure was elsewhere, and the
// interval counts from the arrival of the first pop, also one that has then waited for word of
// a partition: all of it for one pop, down to half of it for many. So consumers that go round the
// brokers catch up with each other, and one call serves them all. That never shortens the
// interval between two departures of one broker.
package popfusion
