// Package peers assigns each queue to one broker by rendezvous hashing, and connects brokers with mutual
// TLS on the port of the mesh. The owner of an ephemeral queue holds its messages, and gets its calls as
// HTTP/2. The owner of a durable queue is only its preferred broker.
//
// There is no consensus. Brokers that see the same members compute the same owners, and the owner of an
// ephemeral queue checks each call against its own view.
//
// # Forwarding
//
// The Forwarder carries pushes, claims and acks to the preferred broker of their queue, where they share
// transactions and caches with all others of that queue. The preferred broker is the one that
// Cluster.Owner names. It holds no lock: whenever a call cannot be forwarded, the caller serves it.
// Small acks go to the broker that made their claim, which is normally the same one.
//
// # Forwarding: links
//
// A broker keeps one Link to each peer, a TLS connection to the port of the mesh. Links are opened in
// the background, so no request waits for one. A link is a stream of gob frames in each direction.
// Concurrent frames share a write, and responses return in any order.
//
// A link closes after silenceLimit without a frame, and when the serving broker's database does not
// respond. A slow call alone closes nothing, because it would be as slow on any broker. The calls of a
// closed link end with ErrLost (invariants forwarded-pushes and forwarded-claims).
//
// # Forwarding: waiting pops
//
// A pop whose claim has found nothing within emptyDelay stays parked where it arrived. The preferred broker
// keeps its place among the waiters, and sends a wake-up when a further claim is worthwhile, or when a round has
// claimed for it. A closed link therefore reports the leases of its waiting pops too.
//
// # Forwarding: hints
//
// The preferred broker gets the hints about its queues over the link, so that a client's claim cannot
// overtake the hint of its own ack, transaction or seek. The others get the hints of pushes and acks less
// often, unless one of them has consumers that it serves itself.
package peers
