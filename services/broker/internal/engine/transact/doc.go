// Package transact runs pushes, acks and operations on keys and timers atomically. A transaction is
// always one database call, even if it has only key or timer operations.
//
// Key and timer operations add these responses:
//
//	400 bad_request             the broker found them malformed or too many
//	200 bad_request             the database found them malformed
//	200 payload_too_large       a key, a value or a timer's payload is too long
//	200 timer_horizon_exceeded  a timer is too far ahead
//	200 kv_precondition         a required write was not applied
//	403 kv_disabled             an operator has switched off key operations
//	403 timers_disabled         an operator has switched off scheduling; cancels still work
//	403 feature_gated           the tenant may not use them
//	403 kv_quota_exceeded, timers_quota_exceeded
//	429 rate_limited            with Retry-After
//	503 kv_unavailable, timers_unavailable
//	                            with Retry-After; grants are required and not yet loaded
//
// Nothing is written in any of these cases. Clients retry on 429 and 5xx, and treat a broker that
// returns 5xx as broken, so these statuses are used only for conditions that clear by themselves
// within seconds. A condition that needs an operator gets a 4xx. A request that can never succeed
// gets a 4xx too, or, if the database could also have detected the problem, a 200 with a reason,
// like a duplicate.
//
// A disabled feature gets 403 here, although the key and timer routes return 503. Only one part of
// the transaction is rejected, and a retry would repeat all the rest for nothing. The message that
// the client was processing is redelivered when its lease ends.
//
// The tenant's quota is charged before the transaction is submitted, and refunded if it certainly
// did not commit. After a lost response, the charge stays until usage is next measured.
package transact
