// Package transact runs pushes, acks and operations on keys and timers atomically. A transaction is
// always one database call, even if it has only key or timer operations.
//
// Key and timer operations can end a transaction in three ways, none of which writes anything:
//
//   - A *wire.Error: the broker found them malformed or too many.
//   - A result with a reason, as for a duplicate, if the database could also have detected the problem:
//     bad_request, payload_too_large, timer_horizon_exceeded or kv_precondition.
//   - A *wire.RejectionError from limits.Quotas. It has a RetryAfter only for conditions that clear by
//     themselves within seconds: a rate limit, or required grants that are not loaded yet.
//
// A disabled feature has no RetryAfter here, although it has one outside of a transaction. Only one
// part of the transaction is rejected, and a retry would repeat all the rest for nothing. The message
// that the client was processing is redelivered when its lease ends.
//
// The tenant's quota is charged before the transaction is submitted, and refunded if it certainly
// did not commit. After a lost response, the charge stays until usage is next measured.
package transact
