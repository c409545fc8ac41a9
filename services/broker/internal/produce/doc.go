// Package produce stores pushed messages. The Service gives them their ids, passes each partition's messages to
// the Fuser here or on the preferred broker of their queue, and returns the results in request order. Delayed items go to the
// Stager instead.
//
// TxPushes instead prepares the pushes that commit as part of a transaction or a stream cycle. It groups messages
// by partition, packs and encrypts them, and supplies their dedup watermarks.
//
// # Fusion
//
// The Fuser lets pushes of different requests share segments and transactions, so that
// the database's work grows with commits and not with requests.
//
// A part is the messages that one request adds to one partition. A pending segment holds the parts that are
// written to one partition together. A bundle is the segments of one transaction. Every
// partition is in one of three states:
//
//	idle       no parts wait and none are being written; it is not in memory
//	ready      parts wait and none are being written; it is in the queue
//	in flight  a segment is being written; later parts accumulate
//
// A part makes an idle partition ready, and asks for a round (package round). The round takes the ready partitions of
// all queues, up to BundleMax and MaxBundleBytes. A partition becomes ready or idle again only after its segment has
// committed. Offsets therefore follow the order of arrival, and segments and bundles grow with the load. A large
// bundle, and every further attempt of a segment, has a transaction of its own.
//
// The result of a segment is one of:
//
//	queued      its messages are stored
//	duplicate   the duplicates are finished; the other messages are packed and submitted
//	            again while the partition stays in flight
//	busy        another transaction holds the partition. The busy segments are retried
//	            together with a short wait, then each alone (invariant
//	            no-head-of-line-blocking). A bundle that times out on another lock is halved,
//	            and the segment that met the lock is repeated alone, with pauses that hold no slot.
//	aborted     the bundle is submitted again until the deadline of its parts
//	ambiguous   the bundle's fence is revoked, and the messages that a search of their
//	            partitions shows to be missing are submitted again (invariant ambiguous-commits)
//	rejected    the bundle, and then the segment, is halved until the error concerns single
//	            messages or, after maxSplits, the messages of a single request
//	oversize    its blob exceeds MaxBundleBytes. It is written alone, in pieces that commit
//	            in order. An outage fails all remaining pieces.
//
// Only the first submission of generated ids skips the dedup check (invariant generated-ids).
// Every other submission carries the dedup cache's watermark, and the database decides. If the
// cache needs longer than readWait to load a partition's window, that segment is written alone.
//
// # Lost responses
//
// The Finder finds out whether a push whose response was lost has stored its messages, whatever
// the queue's dedup window. The push must have run under a fence. Once that is revoked, the push can
// no longer commit, so a search of the partition is final.
package produce
