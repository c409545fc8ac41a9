// Package soak runs a realistic load against an installation and verifies the outcome. The load has
// many partitions with numbered messages, groups that consume and ack them, a timer for each
// partition, and a counter. It uses only the SDK and a base address, so it works against local
// processes and against a cluster.
//
// One goroutine pushes to each partition, one message at a time, so the order is known. It resends
// a message under the same transaction id until it gets a response. Each delivery is checked
// immediately, using only the message numbers:
//
//   - a delivery from a partition is a contiguous range;
//   - it continues where the group's last delivery ended, or repeats part of it;
//   - it repeats nothing that the group had acked before sending the pop;
//   - it repeats a message only after its lease has expired, or if the response to
//     an ack was lost.
//
// At the end every group must have received everything that was stored, and nothing else.
package soak
