// Package dbcall wraps a database call with retries, a trace span and metrics.
//
// It imports no other package of the broker.
package dbcall
