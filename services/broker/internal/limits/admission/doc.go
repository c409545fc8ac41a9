// Package admission limits how many requests use the database at once, and how long the others may
// wait. It sits in front of the connection pool.
//
// # Slots
//
// Each transaction on the hot path holds one slot, which it takes before its connection. While the
// budget has room, any class may take a slot. Otherwise requests wait in one FIFO queue per class.
// A freed slot goes to a waiting class that holds less than its share, in the order ack, pop, push,
// maint. If there is none, the classes take turns in proportion to their shares, so that none
// starves even with a very small budget.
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
//
// # Load
//
// The gate averages the requests that use the database or wait for it, and adds those of the other brokers.
// Delay scales the waits that let requests share transactions by that number, so a quiet system does not
// wait at all.
//
// # The budget
//
// The best concurrency depends on how long the database takes to flush its WAL, because one flush
// completes all commits that are waiting for it. Commits that complete within TrainGap of each
// other form a commit group, which settings and metrics call a train. The time between two groups
// is the flush cycle. Once per Tick, a controller adjusts the budget:
//
//	commit time below 2 × TrainGap for 3 ticks    pin to NoSync, as no cycle is visible
//	oldest transaction older than 4 cycles for    shrink by a tenth, down to Min
//	  2 ticks, and the cycle is not lengthening
//	a request found the budget used up            grow by a tenth, up to Max
//	otherwise                                     hold
//
// After a shrink, the previous level is not tried again for 6 ticks. This backoff doubles with each
// further failure, so that the budget settles instead of oscillating. The oldest eighth of the
// transactions is ignored, because they may be waiting for a lock.
//
// Each class also has a cap, which starts at Init. If a class reaches its cap while the budget has
// room, the cap is raised by a tenth for one tick. The raise is kept if it helped, and is otherwise
// reverted and not tried again for 6 ticks. It helped if:
//
//	push, ack, maint   5 % more transactions completed
//	pop                the oldest ready partition is 10 % younger, or at most 10 ms old;
//	                   the trial continues if it is older only because the load grew
//
// By default the budget starts at two thirds of the slots and never drops below that, so a wrong
// decision costs at most a third of the concurrency.
package admission
