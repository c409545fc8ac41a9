// Package engine holds the tests of push, pop, ack and transactions together
// on a real database.
package engine
