// Package check tests a running installation through its HTTP API. It creates a queue, sends
// messages through it, waits for a timer and uses a key. It removes all of these afterwards, even
// if a step fails.
package check
