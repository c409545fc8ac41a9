// Package memqueue holds the ephemeral queues of one broker in memory.
//
// # Order
//
// Every message gets the next number of one sequence, and is indexed in its queue and in
// its partition. A group therefore needs one position for all pops without a partition, and a cursor
// only for each partition that it has named. Redeliveries come first, in order of sequence.
//
// # Life of a message
//
//	push -> live --settled by every reader--> retained --RetainFor, or room is needed--> removed
//	          ^------------a new reader----------'
//
// The readers of a partition are the groups that have named it and those that have popped without a
// partition. A retained message is kept only for groups that have yet to make their first pop. It
// counts towards no depth, and is removed before a quota or a limit rejects a call.
//
// # Memory
//
// All collections are red-black trees. Unlike a map, a tree has a fixed cost for each entry and
// returns it on removal, so the charges in memory.go cover the real heap.
//
// # Time
//
// Each call first applies what is due in its queue. Run does the same for untouched queues, which it
// finds in a tree ordered by their next deadline.
package memqueue
