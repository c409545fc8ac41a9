// Package pop claims messages for a request, waits for them if asked to, and hands them to the
// caller:
//
//	result, err := service.Pop(ctx, request)
//	defer result.Release()
//	for _, m := range result.Messages() { ... }
//
// # Attempts
//
// An attempt takes an admission slot, then a connection, and claims. The candidate partitions
// come from:
//
//	one partition, or labels   the database
//	a queue, no hot list       the database, which searches the queue
//	a queue with a hot list    the group's ring in the hot list
//
// An empty ring needs neither a slot nor a connection. If the ring is missing or cold, or the
// group is not registered, the database searches and registers the group, and the ring is
// rebuilt in the background. A pop that does not wait has the database confirm an empty ring, at
// most once a second for each group of a queue. If the search would read many held partitions, the
// hot list's watch query stands in for it. The pop tries again if it only lost a race for a
// database lock, or for partitions that other pops have checked out.
//
// Nothing announces a queen.ack, so a new pop that gets nothing from the ring has the hot list check
// its leases. A pop that waits is parked meanwhile.
//
// Every candidate is returned to the ring with its result. It is returned unchanged if the claim
// did not reach it or failed, or if the client disconnected.
//
// A pop of one partition shares a transaction with other pops of its group, each under its own
// lease (package popfusion). If the shared claim returns nothing for its partition, the pop
// claims it alone. A pop of several partitions always claims alone, under the group's throttle.
//
// A claim marks a message that has reached maxDeliveries and reports it. The pop stores its dead
// letter, because SQL cannot read a segment, and claims again if it is still empty.
//
// The database decides whether a claim conflates, and reports the policy for the response.
//
// # Forwarding
//
// If the queue's preferred broker is another one, that broker makes the attempts of a queue-wide pop
// (peer.go), and wakes it. It sends the stored segments, or only the claimed part of one that it caches
// (trim.go). The broker of the client reserves the memory, decodes the segments and counts the messages
// (forward.go). Leases that reach no client are handed back (handback.go).
//
// # Autopilot
//
// With autopilot=true, the broker chooses the limits that a request omits. The batch is the configured
// size, or as many messages as the group finishes in half a lease if that is less (speed.go). The
// partitions are an even share of the ready ones (autopilot.go).
//
// # Waiting
//
// A pop that waits registers with the wake hub before its first attempt. Its states are:
//
//	attempting --nothing--> idle --wake-up--> attempting ...
//	attempting --served or failed-----------> finished
//	idle --deadline or disconnect-----------> finished
//
// An idle pop holds no goroutine, slot or connection. An announcement during an attempt causes
// another attempt. A pop that ends without using its wake-up passes it to the next waiter.
//
// Nothing announces an expired lease or a lost hint, so the parked pops of a topic share a
// periodic re-check. One statement covers all single-partition topics of a broker. Pops that the
// hot list serves check in memory once a second, while the hot list polls for recent writes. The
// others query the database at the intervals of POP_WAIT_*.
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
package pop
