// Package pushfusion lets pushes of different requests share segments and
// transactions, so that the database's work grows with commits and not with
// requests.
//
// A part is what one request adds to one partition. Every partition is in one of three
// states:
//
//	idle       nothing waits, nothing is being written; the lane is not in memory
//	ready      parts wait, nothing is being written; it stands in its shard's queue
//	in flight  a flight of its parts is being written; later parts accumulate
//
// A part that arrives at an idle partition makes it ready. When the shard writes no
// bundle, the arrival starts one at once, unless the shard is busy and gathers
// (below). Beside others a bundle starts only when enough waits for it
// (parallelBytes, parallelPartitions). A bundle takes an admission slot first and looks at
// the queue second, so that whatever gathered while it waited for the slot goes along:
// all ready partitions up to BundleMax and MaxBundleBytes, each with the parts it has by
// then, packed as one segment. When a flight is over, after its commit and never
// before, its partition becomes ready again or idle. So offsets follow the order of arrival,
// and under load segments and bundles grow by themselves.
//
// A shard holds the partitions of its queues, so that one request's partitions meet in one
// bundle. A bundle that ends looks at the queue again before it stops; nothing can
// be stranded and no tick is needed.
//
// What becomes of a flight:
//
//	queued      its messages are settled
//	duplicate   the named messages are settled, the others packed and submitted
//	            again while the lane stays in flight
//	busy        another transaction holds the lane: once more among its kind with
//	            a short wait, then alone, outside the bundle (design rule 13). The
//	            next bundles wait shortly from the start: another broker's bundles
//	            would turn them away again.
//	aborted     the bundle is submitted again, until the deadline of its parts
//	ambiguous   again, if the window can tell whether it was stored (rule 6)
//	refused     halves of the bundle, then, alone, of the segment, are submitted one
//	            after the other until the refusal concerns single messages; or, after
//	            maxSplits, messages of a single request
//	oversize    its blob exceeds MaxBundleBytes: alone, in pieces, one commit after the
//	            other; the lane stays in flight, and an outage fails all that is left
//
// Only the first submission of minted ids goes without a mark (rule 5); every
// other one carries what the dedup cache can vouch for. The database decides. A
// partition whose window the cache has to read first leaves the bundle when that takes
// longer than readWait, and is written alone.
//
// # Gathering
//
// A bundle costs nearly the same for one request as for sixty. So a shard counts its crowd:
// the requests of the last bundle, and those that came while it was written. The next bundle
// leaves at the first of these:
//
//	as many have come again   so a producer that is alone never waits
//	a lane was idle           nothing was written to it for a second: it never lingers
//	enough waits              parallelPartitions, or parallelBytes that came as fast as they are written
//	a lull                    most have come, and the rest does not follow
//	the limit                 MaxGather after the last bundle, less for a small crowd
//
// A gap in the offsets shows that other brokers write to the same partitions. Producers may then
// be going round the brokers: the crowd is remembered for a few bundles, a minority waits
// twice the limit from its arrival, and a majority half of it. So they find together, and
// brokers take turns at the partitions instead of meeting at their locks. A crowd that has left
// as one is remembered for longer, and through one wait in vain.
package pushfusion
