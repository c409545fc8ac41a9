// Package round commits a broker's pending pushes, acks and claims together, for all queues.
//
// A round is one transaction and one round trip: a bundle of pushes, then the acks of whole batches, then one statement
// that claims for all groups. The claims see the pushes, so a message for a waiting pop is stored and leased by one
// commit. Nobody gets a result before that commit.
//
// # When a round starts
//
// An idle Runner starts a round as soon as there is work. What arrives meanwhile forms the next one, so rounds grow
// with the load. A further round runs at the same time only if enough is waiting to fill it, or if the running ones are
// slow. Acks or claims that fill a round get one without pushes. After a round with several producers, the next waits
// briefly for them. The ack of a group that has no further messages starts no round for ackWait, because
// nothing waits for it and a push will often carry it.
//
// # Slow queues
//
// An old snapshot keeps every version of a partition's row and of its cursors, and an update that leaves its page reads
// them all. Now and then the Runner counts the versions of some rows that it has just written. A queue whose row has many
// is slow until they are gone. Slow queues have a second Runner, so that they delay no other queue. It waits longer for
// pushes and claims less often, because fewer writes also add fewer versions.
//
// # What runs beside the rounds
//
// A round skips locked rows, and waits for any other lock for 50 ms at most (invariant no-head-of-line-blocking).
// Whatever it has not settled is repeated in a transaction of its own, while the next round runs:
//
//	push   a locked or deleted partition, a suspended tenant, missing encryption, duplicates, a large bundle; see package produce
//	ack    a request of more than maxAcks batches; by hash in package settle, a locked cursor and a batch that is not leased as given
//	claim  anything that is not ordinary, or large; see log_pop_round_v2
//
// A request that will be rejected thus gets its error outside the round. Any other error aborts the whole round. Each of
// its parts is then repeated alone, so only the one that caused it fails. If the response is lost, the outcome of all
// parts is unknown, and each resolves that in its own way.
package round
