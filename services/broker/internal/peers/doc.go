// Package peers assigns each ephemeral queue to one broker by rendezvous hashing, and carries calls
// between brokers as HTTP/2 over mutual TLS on the port of the mesh.
//
// There is no consensus. Brokers that see the same members compute the same owners, and the owner
// checks each call against its own view.
//
// Of the broker, this package may import only limits.
package peers
