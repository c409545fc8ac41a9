// Package waits serves the requests that wait until a consumer group has passed a message, a partition or a queue.
//
// A wait for a queue or a partition first polls until a sweeper has moved what queen.send has staged for it.
//
// One statement then begins the wait. It fixes the offsets that the wait is for, and returns the ranges that the group has not
// passed yet. The wait then holds no slot or connection, only those ranges, and counts as a parked pop.
//
// A wait is checked after an ack or a change to its group is announced. Nothing announces queen.ack, autoAck or an ack
// within a batch, and a hint can be lost, so it is also checked at an interval that grows with its age
// (invariant lost-hints), and once more before it reports a timeout.
//
// The waits for one range share a statement. Any other wait checks itself, so that it delays none of those. It asks about
// the partitions that were announced, those that the database lists as halted or paused, and a few others at random.
// It asks about more only while the group has passed most of them, so its cost follows the group's progress.
package waits
