// Package settle handles acknowledgements, leases and dead letters.
//
// The items of a request are grouped by partition, lease and consumer group. Under tenancy, groups
// whose partition is not the caller's are rejected first. Each other group takes one of three paths,
// which differ only in speed:
//
//	full batch  The ack registry shows that this broker delivered exactly these messages.
//	            The cursor moves to the end of the batch in a round (package round).
//	foreign     Several messages are completed under a lease that this broker does not know.
//	            They take the same path, and the database checks that they are the leased batch.
//	by hash     All other groups, and those that a round has skipped. The database
//	            resolves each message. Groups share transactions (shared.go), and so do their
//	            dead letters. For messages older than the sidecar, a LateResolver supplies the ids.
//
// Before that, a small request is offered to the broker that made its claim, where the full batches of all
// brokers share transactions (forward.go).
//
// # The registry
//
// The Registry records what this broker has delivered under each lease.
// It stores the set of ids in each batch, so that an ack of exactly that set becomes one cursor
// update instead of a search for its hashes. It also stores the partitions of each lease, so that a
// renewal does not have to search for them.
//
// Delivered adds a batch and replaces the previous one of its partition and group. The batch is
// removed when an ack matches it (Match, Take), before any other operation on its cursor (Forget),
// shortly after its lease expires, or by eviction. The partitions of a lease are kept for as
// long as the lease may be live (Keep, Released).
//
// The registry does not decide whether an ack is valid. Under the cursor's lock, the database
// checks the lease and that no part of the batch has been committed. It cannot check that the acked
// ids are those of the batch, and relies on the registry for that. A batch with a repeated id is
// not stored, because a set cannot tell which copy was acked (invariant distinct-ids-in-leases).
//
// A set is stored as its size and a 128-bit sum, so a batch takes a few hundred bytes regardless of
// its length. Each hash is encrypted with AES under a secret key generated at startup, and the
// results are added modulo 2^128. AES under a secret key acts as a random permutation, so two
// different multisets of up to 2^32 members have equal sums with a probability below 2^-96, however
// a client chooses its ids. The client sees neither the key nor the sums. It also has only one
// guess per delivery, because an ack that does not match is resolved by its hashes, which removes
// the batch.
//
// # Dead letters
//
// When an ack gives up on a message, the database reports only its offset, because it cannot decode
// segments. Filer reads the message and stores it as a dead letter. So it does with a message whose failure
// arrives after the ack of a later one (late_failures.go). Replayer pushes a dead letter again as a new message.
package settle
