// Package hints implements the mesh, a memberlist gossip pool in which the brokers and sweepers of
// one installation notify each other of changes.
//
// A hint only means "check PostgreSQL now". If it is lost, duplicated, reordered or forged, the
// receiver checks later or checks needlessly (invariant lost-hints). Hints are therefore never
// acknowledged or retransmitted, sending never blocks, and every buffer is bounded. Hints that
// overflow a buffer are dropped and counted.
//
// # Sending
//
//	Send -> batch (merges equal hints) -> flush -> one datagram per peer
//
// A flush starts half a millisecond after the first hint, so that the hints of one commit are sent
// together. After a short burst, flushes are limited to one per FlushInterval. Hints about holds
// and released leases have a separate limit of the same size. A flush bypasses the slow gossip
// queue and goes directly to every member that can use it, in datagrams small enough to avoid
// fragmentation. A hint that is too large for a datagram is widened, for example from a partition
// to its queue.
//
// # Receiving
//
//	datagram -> inbox (bounded) -> decode, all or nothing -> Deps.Receive
//
// The receiver skips unknown kinds and datagrams of other versions. It never forwards hints.
//
// # Membership
//
// The pool periodically resolves the configured peers and joins every address that is not a member,
// so a split pool heals as soon as its parts can reach each other. Members must share the secret,
// which encrypts all traffic, and the label, which identifies the database. Two installations
// therefore never merge, even if an address moves from one to the other. A restarted process joins
// under a new name, so it is not affected by what peers remember of its previous run (invariant
// mesh-identity).
//
// # Calls
//
// Brokers that hold ephemeral queues say so in their metadata (Offer), and call each other on the
// mesh's TCP port. Unlike a hint, a call is trusted, so it uses mutual TLS with a key that is derived
// from the secret and the installation.
package hints
