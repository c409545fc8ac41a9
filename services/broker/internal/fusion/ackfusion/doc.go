// Package ackfusion commits full-batch acks, whose whole effect is to move one
// cursor to the end of its leased batch, many to a transaction.
//
// Partitions are divided among shards by partition id. A shard has rows that wait and
// at most one flight that gathers:
//
//	idle ── first row: the caller leads ──▶ taking a slot ── slot ──▶ flying
//	  ▲                                        ▲                        │
//	  └────────── nothing waits ◀──────────────┴─── rows wait ◀── landed or stuck
//
// A row that comes while the shard is idle is flown at once, by the goroutine that
// brought it. What comes during a flight waits
// and flies together afterwards, so that bundles grow with the time a commit takes. Rows
// are taken when the slot is had, not before: those that came in the meantime fly too.
// Rows of one partition, group and lease are one row, up to the larger end. A row that names
// its batch by hashes, since another broker has delivered it, is folded with none.
//
// The slot of admission belongs to the flight; the requests that wait are bounded
// by Gate.Enter and withdrawn after its MaxWait.
//
// No flight waits for one cursor (design rule 13). A bundle skips rows that are
// locked by somebody; each of them then flies alone, waiting. A row that flies by
// itself does wait, and so does everything on a slow database: after a while, some
// ticks of Hold, the shard takes such a flight for stuck and starts the next one
// beside it.
//
// An abort that surely changed nothing is tried again until Deadline. When the
// answer was lost the verdict is Unknown. An error that repeating cannot mend
// splits the bundle, so that a row which causes it fails by itself.
//
// Waiting requests are the owners of all goroutines here: each ends when the rows
// it flies have their verdicts.
package ackfusion
