// Package peers assigns each queue to one broker by rendezvous hashing, and connects brokers with mutual
// TLS on the port of the mesh. The owner of an ephemeral queue holds its messages, and gets its calls as
// HTTP/2. The owner of a durable queue is only its preferred broker: see package forward.
//
// There is no consensus. Brokers that see the same members compute the same owners, and the owner of an
// ephemeral queue checks each call against its own view.
//
// Of the broker, this package may import only limits.
package peers
