// Package deliver claims messages for a request, waits for them if asked to, and hands them to the
// caller:
//
//	result, parked, err := service.Begin(ctx, request)
//	if parked != nil {
//		result, err = parked.Wait(ctx)
//	}
//	defer result.Release()
//	for _, m := range result.Messages() { ... }
//
// # Groups
//
// The pops of a whole queue wait in the line of their consumer group (group.go), which alone takes
// partitions from its ring. When a round forms, each group that is due serves its pops in order (round.go), and gives
// each a turn (turn.go):
//
//	served   the round has claimed for it, so it only decodes
//	alone    its partitions are not ordinary or its messages are large; it claims them in a transaction of its own
//	search   the ring is missing or cold; the database searches and registers the group, and the ring is rebuilt
//	linger   the queue has a minPopWaitTime; it waits for a full batch and then asks again
//	aborted  the round has failed; whatever it may have claimed is handed back
//
// A pop for which a round has found nothing returns to the head of the line without being woken. An empty ring needs
// neither a slot nor a connection. While the broker is busy, a group that keeps up is throttled.
//
// A pop that does not wait is not told that the queue is drained while partitions are checked out or locked. It also has
// the database confirm an empty ring, at most once a second for each group. If that search would read many held
// partitions, the hot list's watch query stands in for it.
//
// Nothing announces a queen.ack, so a new pop that gets nothing from the ring has the hot list check
// its leases. A pop that waits is parked meanwhile.
//
// # Other pops
//
// A pop of one partition or by labels takes an admission slot and has the database
// search (attempt.go). It tries again if it only met a lock.
//
// # Claims
//
// A claim marks a message that has reached maxDeliveries and reports it. The pop stores its dead
// letter, because SQL cannot read a segment, and claims again if it is still empty.
//
// The database decides whether a claim conflates, and reports the policy for the response.
//
// # Forwarding
//
// If the queue's preferred broker is another one, that broker makes the attempts of a queue-wide pop
// (peer.go), which waits in the line of the group there. It sends the stored segments, or only the claimed part of one that it caches.
// The broker of the client reserves the memory, decodes the segments and counts the messages
// (forward.go). Leases that reach no client are handed back.
//
// # Autopilot
//
// With autopilot=true, the broker chooses the limits that a request omits. The batch is
// autopilotBatch, or as many messages as the group finishes in half a lease if that is less. The
// partitions are an even share of the ready ones (autopilot.go).
//
// # Waiting
//
// A pop that waits is idle in the line of its group, or else in the wake hub, with which it registers
// before its first attempt. Its states are:
//
//	attempting --nothing--> idle --wake-up--> attempting ...
//	attempting --served or failed-----------> finished
//	idle --deadline or disconnect-----------> finished
//
// An idle pop holds no goroutine, slot or connection. In the hub, an announcement during an attempt causes
// another attempt, and a pop that ends without using its wake-up passes it to the next waiter.
//
// Nothing announces an expired lease or a lost hint, so the parked pops of a topic share a
// periodic re-check. One statement covers all topics of a route, at the intervals of POP_WAIT_*. A group
// looks at its ring once a second, while the poller asks for recent writes.
//
// Probes and empty claims also return when the next retry delay or pause ends. The topic then sets a
// timer, which wakes its pops until one finds nothing. While a probe finds the whole topic held,
// writes cause no claims.
//
// # Decoding
//
// Segments are decoded one at a time into pooled buffers. A result never refers to them, because a
// slow client of one message would then hold a whole segment. Each payload is written once, into the
// result's buffer: by the request's Encoder if the caller has a wire format, and unchanged otherwise.
//
// A partly delivered segment stays cached for the next pop, which tells the database not to send it again.
//
// # Fetches
//
// The Fetcher reads partitions from an offset, without a lease, a cursor or a consumer group.
//
// One statement reads all entries of a request. A fetch shares the memory budgets, the admission
// class and the limit on waiting requests with pops.
//
// A fetch that waits holds only a watch on each of its positions, which it shares with the other
// fetches there. A watch is a waiter in the wake hub, in a class of its own, so it takes no wake from
// a pop. An announcement does not make the fetches read. One loop probes the announced positions
// together, and all positions at an interval (invariant lost-hints), and signals only the fetches
// that have something to read.
//
// # Consumers
//
// Consumers records which groups have consumers. A pop only updates memory, on the broker
// that its client called. Each broker writes what it has seen every few seconds, and the database combines
// the brokers.
package deliver
