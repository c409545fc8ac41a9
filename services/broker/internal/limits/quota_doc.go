// Package quota decides whether a tenant may run key and timer operations. It checks the operator's
// switches, the tenant's grant, its usage and its rate, in that order, and returns the first
// rejection.
//
// Every decision is made from memory, never by a database call. Switches are polled every second,
// and quotas and usage less often. Each broker decides independently, so a rate limit applies per
// broker.
//
// Usage is the last measurement for the whole installation plus the writes that this broker has
// admitted since. The latter is an upper bound, because only the database can tell a new key from
// an existing one. It is reset only when a newer measurement arrives.
//
// Rates are token buckets: one for each tenant's reads, one for its writes and timers, and one for
// the whole broker. A request takes one token per operation. A request that is larger than a bucket
// is admitted when the bucket is full and leaves it in debt, so it can succeed and still pays its
// full cost. A rate of 0 means no limit in the configuration, but rejects everything in a tenant's
// quota.
package limits
