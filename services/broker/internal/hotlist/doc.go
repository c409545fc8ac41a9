// Package hotlist tracks which partitions of a queue may have messages for a consumer group, so
// that a pop can name its candidates instead of searching the database for them.
//
// The list is only a hint, and may be lost at any moment. A wrong entry costs one empty claim. A
// missing entry is found by the watch query within about a second while a pop is waiting, and by
// the next rescan otherwise (invariant lost-hints).
//
// # Structure
//
// Each queue has a table that gives every partition name a dense number and holds the partition id
// if it is known. Each group that pops the queue has a ring, which holds one slot per number.
// A slot is in one of four states:
//
//	idle      no messages are known
//	ready     in the FIFO list of partitions to claim
//	wheel     parked until a given time, in a heap that drops stale entries lazily
//	inflight  checked out by a pop
//
// The idle sweep frees a number whose slots are all idle, so the size of the table follows the
// number of partitions in use.
//
// # Signals
//
// A signal reports that a partition has messages. It comes from a push, a transaction, a peer, or a
// row that a rescan or the watch query returned. Marking a slot with a signal adds to its pending
// count, sets its fresh flag, and then moves it:
//
//	idle      no deferral         ready
//	          delayedProcessing   wheel, until the first signal + delay + 300 ms
//	          windowBuffer        wheel, until the first signal + window, or ready once
//	                              the pending count reaches QUEEN_HOTLIST_WINDOW_BATCH
//	          database row        ready, because the age of the messages is unknown
//	wheel     windowBuffer        ready once the pending count reaches the threshold
//	          otherwise           unchanged
//	ready                         unchanged
//	inflight                      unchanged; the check-in sees the fresh flag
//
// A cursor that moves back makes its partition ready, whether it was idle or parked. A signal
// without a partition requests a rescan of all rings of the queue. When all cursors of a group
// move, its ring gets a repair, which is a rescan that also unparks the partitions that it lists.
//
// # Checkout and check-in
//
// A checkout makes the due slots of the wheel ready, and takes ready partitions in order until their
// pending counts cover the batch. A claim that shares its transaction with pushes may also take their
// idle partitions. Those become idle again unless the claim has a result for them, because the push
// is announced after its commit. At the check-in, the claim's result decides:
//
//	Took         wheel, until the lease expires but for at most 1 s
//	TookAutoAck  ready if messages remain; otherwise idle, unless fresh
//	Nothing      idle, unless fresh; wheel while a deferral may hide messages,
//	             which is until the last signal + deferral + 1.6 s
//	Leased       wheel, until the lease expires + 300 ms, but for at most 1 s
//	Delayed      wheel, until the message is visible, but for at most 30 s
//	Held         wheel, until the hold ends
//	Locked       wheel, for 20 to 30 ms
//	More         ready, at the tail of the list
//	Assigned     wheel, until a range is due or a signal arrives
//	no result    ready, at the head of the list
//	abandoned    ready, at the tail of the list
//
// A fresh partition that is not leased is placed as if it were idle and had just received a signal.
// Every check-in wakes the group.
//
// When a lease ends with its whole batch settled, Promote unparks the partition. It becomes ready
// if the claim left messages, is placed as after a signal if it is only fresh, and becomes idle
// otherwise. If the partition is checked out at that time, the check-in does this.
//
// queen.ack ends a lease without a hint. A new pop that finds nothing therefore calls CheckLeases, which
// asks the database about the leased partitions that have further messages, and promotes those whose
// lease has ended. One query at a time serves all rings, and it is throttled while it finds nothing.
//
// # Holds
//
// A partition is held while it waits for a retry, is halted or is paused. Its slot is parked until
// the hold ends, or for HoldMax if it has no end, and writes leave it there. The ring learns of a hold
// from an ack or its hint, from a claim, or from a row. While the watch query reports the whole
// group as paused, a write parks an idle slot too. A moved cursor, the end of a lease, or a row
// without a hold unparks the slot. Pauses, resumes and skips arrive as moved cursors.
//
// Rescans and the watch query leave a held partition out, unless its hold ends before the ring
// would turn cold. A broker that never saw the ack thus parks the partition in time.
//
// # Fair shares
//
// With a fairnessSeparator, each share has a ready list of its own, and a checkout takes from the share whose turn is
// earliest. A turn is a virtual time that advances by the share's messages divided by its weight. A checkout counts one
// message for each partition, and the check-in corrects that. An ack on this broker takes back the messages that it leaves.
// A share that becomes ready starts no earlier than the turn with which
// the last checkout began, so it saves up nothing. A share is forgotten when all its slots are idle, which bounds their memory
// by that of the partitions with messages. It is kept while they are leased, so the weight of a single partition counts too.
//
// # Unordered logs
//
// The unordered log of a partition has a slot of its own, under its stored name. Its leases do not park it, so the claim
// reports what it has left: More or Assigned. An ack that leaves a message waiting makes the slot ready, and the next claim
// finds out when that is due.
//
// # Limits
//
// A partition that has used its own limit is held. The limit of a whole group belongs to its ring, which learns of it from
// a claim. That ring has one checkout at a time, and none until the limit allows a message, when a timer wakes the group. Its
// partitions stay ready meanwhile, and so keep their order. Handed-back messages, a repair and the watch query can end the wait early.
// Under maxRunning the end of any lease does, and the wait lasts at most a second.
//
// A share at its limit is held like a partition if there is no fairnessSeparator. Otherwise it leaves the turns with all its
// partitions, until a timer or the end of one of its leases. Claims thus cost the same however many shares are at their limits.
//
// # Other brokers
//
// Normally only the preferred broker of a queue claims from it and has its rings. Claims are not
// announced, so a partition that another broker has drained costs an empty claim.
//
// A peer's hint that a lease has ended makes a partition idle only if it names the lease under which
// the partition is parked. Otherwise the partition stays parked until it is due, and a claim decides.
//
// # Windows
//
// As in SQL, a window starts at the oldest unconsumed message of a partition. SQL always applies
// delayedProcessing, and applies windowBuffer unless Checkout.SkipWindow is true. That requires
// every partition of the checkout to have completed its window or reached the threshold, and a
// checkout never mixes the two kinds. While a queue's settings are unknown, the list defers nothing
// and leaves the decision to SQL. Settings are reloaded every 30 s and after a change.
//
// # Rescans and the watch query
//
// Reseed registers a ring before it reads the first page, so that no signal is lost in between. An
// empty ring reports Cold until its first rescan has finished, and while a requested rescan is due.
// Rescans always read all partitions and ignore watermarks. Rings without recent pops are not
// rescanned. A rescan of a million partitions takes seconds, so the interval grows up to tenfold to
// keep periodic rescans at a twentieth of the time.
//
// A rescan reads at most 200 pages of 10,000 partitions, and a queue's table holds at most
// 2,000,000 partitions. A rescan that reaches either limit stops, and the next one resumes from
// there. Partitions beyond the limit wait until others have been drained.
//
// One statement tells for many rings of small queues whether their periodic rescan would list anything.
//
// The watch query is for the rings that were recently found empty, and returns the partitions written in
// the last 2 s, except by the pushes that this broker has announced itself. It runs for a ring when the
// poller reports a change, and once after each rescan. Rings that missed a poll share a second query
// that reaches further back. The query also makes up for other lost hints:
//
//	too many partitions to return               a rescan is requested
//	a wait has just ended, or ends within 2 s   the partition is returned
//	cursors moved recently                      a repair is requested
//	the queue's deferral differs                its settings are reloaded
//	the group is gone or newer than the ring    the ring is dropped
//
// # Memory
//
// A partition with a known id takes at most 64 bytes plus its name, which TestMemoryPerPartition
// enforces. Each further group adds a slot of 24 bytes. Parking a partition adds 16 bytes, as does
// a deferral on its queue. A signal for a known partition does not allocate.
//
// # Locks
//
// The lock order is List.mu, queue.mu, slotSet.mu, List.timerMu. rescanState.mu may be taken under
// queue.mu, and rescanStats.mu under rescanState.mu. The locks of idIndex,
// leaseChecks and knownPushes are never held with another.
package hotlist
