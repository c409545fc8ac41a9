// Package kv handles key/value operations outside transactions. It checks their limits and the
// tenant's quota before it takes a connection, and converts database errors to API errors.
//
// Concurrent operations on single keys share one database call (see fuser), because most of the
// cost of such a call is overhead.
package kv
