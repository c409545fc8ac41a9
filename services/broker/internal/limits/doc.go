// Package limits groups the decisions on which requests may run, and how many at once.
//
//	admission   how many requests use the database at once
//	backlog     how many messages a queue may have pending
//	budget      a number of bytes that requests wait for
//	memory      how many bytes requests and their responses may hold
//	quota       how many keys and timers a tenant may use
//	modes       the operator's maintenance flags and switches
//	suspension  which tenants are suspended
//
// These packages may import each other, and no other package of the broker.
package limits
