// Package limits decides which requests may run, and how many at once. It imports no other package of the broker.
//
// # Admission
//
// Admission limits how many requests use the database at once, and how long the others may
// wait. It sits in front of the connection pool.
//
// # Admission: slots
//
// Each database call holds one slot, which it takes before its connection; poolReserve names the exceptions. While slots
// are free, rounds, acks, pops and pushes may each take up to two thirds of them, and a feature half of those
// that the others leave. Otherwise requests wait in one FIFO queue per class. A freed slot goes to the first
// waiting class that holds less than its share. If there is none, the classes take turns in proportion to their shares, so that none
// starves even with very few slots.
//
//	Acquire ── free slot ──────────────────────────► admitted ── release ─► done
//	   │                                                ▲
//	   ├── queue full ─► ErrOverloaded                  │ slot granted
//	   └── otherwise ──► waiting ───────────────────────┘
//	                        └── MaxWait ─► ErrOverloaded, ctx ended ─► its error
//
// # Admission: requests that share a transaction
//
// A request that waits for a shared transaction holds no slot. The transaction takes one with
// AcquireShared. Enter counts such requests against the same limit as the queue, and the caller
// withdraws those that have waited for MaxWait.
//
// # Budgets
//
// A Budget divides a fixed amount of memory among requests.
//
// Large requests are served in order of arrival, and one that needs more than the whole budget
// runs alone. Small requests may overtake them and have an additional reserve, so that they keep
// flowing while large ones run or wait.
//
// # Memory
//
// Memory bounds the memory that requests and their responses hold, whatever their protocol.
//
// A RequestMemory takes three budgets in this order: one for the start of a large body, one for whole
// bodies, and one for the work on their items.
//
// A ResponseMemory is charged until its client has read it. It waits in this order: for its tenant's turn,
// its tenant's share, the budget, and a rendering slot. A management slot comes after these.
//
// # Modes
//
// Flags holds the operator's flags: the maintenance modes and the feature switches. Every
// request reads them, so they are kept in memory. The database stores them for other processes and
// for restarts.
//
// A change takes effect in this process first and is then stored. Other processes poll the flags
// every second, or sooner after a hint. If storing fails, the change applies only to this process,
// until an operator changes the stored value.
//
// # Quotas
//
// Quotas decides whether a tenant may run key and timer operations. It checks the operator's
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
//
// # Suspensions
//
// Suspensions knows which tenants are suspended, so that a broker can reject what the database never
// checks: reads, waiting pops, ephemeral queues and pushes into the spool. The database rejects all other
// writes itself (invariant suspended-tenants).
//
// The set is polled every second. A call of a tenant in the set waits for another read, so a resumption
// takes effect on all brokers at once.
package limits
