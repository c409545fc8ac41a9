// Package dbcall wraps a database call with retries, a trace span and metrics. Its subpackage
// ambiguous finds out whether a push without a response was stored.
//
// They import no other package of the broker.
package dbcall
