// Package admission limits how many requests use the database at once, and how long the others may
// wait. It sits in front of the connection pool.
//
// # Slots
//
// Each transaction on the hot path holds one slot, which it takes before its connection. While slots
// are free, any class may take up to two thirds of them. Otherwise requests wait in one FIFO queue per class.
// A freed slot goes to a waiting class that holds less than its share, in the order round, ack, pop,
// push, maint. If there is none, the classes take turns in proportion to their shares, so that none
// starves even with very few slots.
//
//	Acquire ── free slot ──────────────────────────► admitted ── release ─► done
//	   │                                                ▲
//	   ├── queue full ─► ErrOverloaded                  │ slot granted
//	   └── otherwise ──► waiting ───────────────────────┘
//	                        └── MaxWait ─► ErrOverloaded, ctx ended ─► its error
//
// # Requests that share a transaction
//
// A request that waits for a shared transaction holds no slot. The transaction takes one with
// AcquireShared. Enter counts such requests against the same limit as the queue, and the caller
// withdraws those that have waited for MaxWait.
package limits
