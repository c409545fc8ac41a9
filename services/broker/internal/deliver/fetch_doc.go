// Package fetch reads partitions from an offset, without a lease, a cursor or a consumer group.
//
// One statement reads all entries of a request. A fetch shares the memory budgets, the admission
// class and the limit on waiting requests with pops.
//
// A fetch that waits holds only a watch on each of its positions, which it shares with the other
// fetches there. A watch is a waiter in the wake hub, in a class of its own, so it takes no wake from
// a pop. An announcement does not make the fetches read. One loop probes the announced positions
// together, and all positions at an interval (invariant lost-hints), and signals only the fetches
// that have something to read.
package deliver
