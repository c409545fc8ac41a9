// Package ack handles acknowledgements and lease renewals.
//
// The items of a request are grouped by partition, lease and consumer group. Under tenancy, groups
// whose partition is not the caller's are rejected first. Each other group takes one of three paths,
// which differ only in speed:
//
//	full batch  The ack registry shows that this broker delivered exactly these messages.
//	            The cursor moves to the end of the batch in a round (package round).
//	foreign     Several messages are completed under a lease that this broker does not know.
//	            They take the same path, and the database checks that they are the leased batch.
//	by hash     All other groups, and those that the first two paths reject. The database
//	            resolves each message. Groups share transactions (shared.go), and so do their
//	            dead letters. For messages older than the sidecar, a LateResolver supplies the ids.
//
// Before that, a small request is offered to the broker that made its claim, where the full batches of all
// brokers share transactions (forward.go).
package settle
