package dedup

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/store"
)

// entryOverhead is the size of an entry in bytes, excluding its ids and names.
const entryOverhead = 512

// step is the next action needed to produce a Mark for a partition.
type step int

const (
	stepMark          step = iota
	stepNothing            // there is nothing to verify
	stepScan               // the partition is suppressed
	stepReadPartition      // id, window and tip are unknown or expired
	stepReadPage           // verified is too far behind the tip
)

// entry is the cached state of one partition.
type entry struct {
	partition Partition
	used      atomic.Int64  // time of the last Mark, in nanoseconds
	token     chan struct{} // held during a database read for the partition; taken before all locks

	// mu protects the fields below. It is never held with shard.mu or during a database read.
	mu              sync.Mutex
	dead            bool // the entry was evicted and must not be used
	gen             int  // incremented by each reset, which invalidates reads in progress
	absent          bool // the partition did not exist at the time seen
	ready           bool // memory holds the whole window up to verified
	suppressedUntil time.Time
	id              uuid.UUID
	window          int
	seen            time.Time // when id and window were read; zero if they are unknown
	tipAt           time.Time // when tip was last confirmed by a read
	// foreign is true if another broker has written to the partition since the read before the
	// last.
	foreign       bool
	cold          bool // the window has not been read to its end
	verified, tip int64
	memory        memory
	reserved      int64 // bytes reserved while the partition is hydrated
	charged       int64 // bytes currently charged to the budget
}

func newEntry(partition Partition) *entry {
	return &entry{partition: partition, token: make(chan struct{}, 1)}
}

func (e *entry) overhead() int64 {
	return entryOverhead + int64(len(e.partition.Queue)+len(e.partition.Partition))
}

// next returns the step needed to produce a Mark that leaves at most gap offsets to SQL.
func (e *entry) next(now time.Time, gap int64) step {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.nextLocked(now, gap)
}

func (e *entry) nextLocked(now time.Time, gap int64) step {
	switch age := now.Sub(e.seen); {
	case now.Before(e.suppressedUntil):
		return stepScan
	case e.seen.IsZero() || age >= stateTTL || e.absent && age >= absentTTL:
		return stepReadPartition
	case e.absent || e.window <= 0:
		return stepNothing
	case !e.ready || e.foreign && now.Sub(e.tipAt) >= busyTTL:
		return stepReadPartition
	case e.tip-e.verified > gap:
		return stepReadPage
	}
	return stepMark
}

// tryMark returns a Mark from memory, or false if a read is needed.
func (e *entry) tryMark(q *query, now time.Time) (Mark, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if next := e.nextLocked(now, gapSmall); e.dead || next != stepMark && next != stepNothing {
		return Mark{}, false
	}
	return e.markLocked(q), true
}

// mark returns a Mark for the verified range, however large the gap is.
func (e *entry) mark(q *query) Mark {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.markLocked(q)
}

func (e *entry) markLocked(q *query) Mark {
	if e.dead || !e.ready {
		return unverified()
	}
	e.memory.find(q)
	return Mark{PartitionID: e.id, Window: e.window, Verified: e.verified}
}

// wrote appends a segment that this broker has committed, and returns the bytes to charge.
func (e *entry) wrote(p *builders, id uuid.UUID, base, at int64, hashes []byte) int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	end := base + int64(len(hashes)/hashSize) - 1
	if e.absent && base == 0 && e.window > 0 {
		// This is the first segment of a new partition, so it makes up the whole window.
		e.absent, e.ready, e.id, e.verified, e.tip = false, true, id, -1, -1
		e.tipAt = e.seen
	}
	switch {
	case e.dead || !e.ready:
		return 0
	case id != e.id:
		e.resetLocked()
	case base > e.verified+1:
		// Other brokers wrote in between. The next page will contain their rows and this one.
		e.foreign, e.tip = true, max(e.tip, end)
	case base == e.verified+1:
		e.appendLocked(p, base, hashes, at)
		e.tip = max(e.tip, end)
	case !e.memory.holds(base, hashes):
		// A page returned other hashes for this offset, so the offset was assigned twice.
		e.resetLocked()
	}
	return e.chargeLocked()
}

func (e *entry) appendLocked(p *builders, base int64, hashes []byte, at int64) {
	e.memory.append(p, base, hashes, at)
	e.verified = base + int64(len(hashes)/hashSize) - 1
	// A row from a database clock that was ahead must not expire the ids that SQL still counts.
	e.memory.expire(min(e.memory.newest, time.Now().UnixMicro()) - int64(e.window+slack)*1e6)
}

// resetLocked discards the cached ids and forces the partition's state to be read again.
func (e *entry) resetLocked() {
	e.gen++
	e.absent, e.ready, e.foreign, e.cold, e.seen = false, false, false, false, time.Time{}
	e.memory, e.reserved = memory{}, 0
}

// chargeLocked returns the growth of the entry in bytes since the previous call.
func (e *entry) chargeLocked() int64 {
	want := e.overhead() + max(e.memory.bytes(), e.reserved)
	if e.dead {
		want = 0
	}
	grown := want - e.charged
	e.charged = want
	return grown
}

// known returns the entry's position and window before a state read. If both still match, the read
// can skip the search for the start of the window.
func (e *entry) known() (from position, window int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.ready {
		return position{gen: e.gen}, 0
	}
	return position{gen: e.gen, id: e.id, verified: e.verified}, e.window
}

// applyState applies the result of a state read. cold is true if the window must be loaded from its
// start, and next is then the generation to pass to hydrate.
func (e *entry) applyState(from position, l store.LaneState, sent, got time.Time) (cold bool, next int, grown int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case from.gen != e.gen || e.dead:
		return false, e.gen, 0
	case l.PartitionID == uuid.Nil || l.Window <= 0:
		e.resetLocked()
		// A missing queue has no window yet. A push may create it with the default window, or a
		// client with any other.
		e.absent, e.window, e.seen = l.PartitionID == uuid.Nil, l.Window, got
	case l.Start != store.NoStart:
		e.resetLocked()
		cold = true
	case e.ready && l.PartitionID == e.id && l.Last >= from.verified: // local writes may have advanced e.verified since
		e.foreign = l.Last > e.tip
		e.tip = max(e.tip, l.Last)
		e.window, e.seen, e.tipAt = l.Window, sent, sent
	default:
		e.resetLocked() // offsets were rolled back, so the next read finds the window's start
	}
	return cold, e.gen, e.chargeLocked()
}

// hydrate makes an entry ready to be loaded from the start of its window.
func (e *entry) hydrate(gen int, l store.LaneState, sent time.Time, reserve int64) (grown int64, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if gen != e.gen || e.dead {
		return 0, false
	}
	e.ready, e.cold, e.id, e.window, e.seen, e.tipAt = true, true, l.PartitionID, l.Window, sent, sent
	e.verified, e.tip, e.reserved, e.suppressedUntil = l.Start-1, l.Last, reserve, time.Time{}
	return e.chargeLocked(), true
}

// suppress discards the cached ids and stops caching the partition until the given time.
func (e *entry) suppress(until time.Time) (grown int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.resetLocked()
	e.suppressedUntil = until
	return e.chargeLocked()
}

// discard invalidates an entry that was removed from its shard.
func (e *entry) discard() (grown int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.resetLocked()
	e.dead = true
	return e.chargeLocked()
}

// position is the state of an entry at the start of a read.
type position struct {
	gen           int
	id            uuid.UUID
	verified, tip int64
	cold          bool
}

func (e *entry) position() position {
	e.mu.Lock()
	defer e.mu.Unlock()
	return position{e.gen, e.id, e.verified, e.tip, e.cold}
}

// applyPage appends a page that was read at the position from.
func (e *entry) applyPage(p *builders, from position, page *store.Sidecar) (grown int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if from.gen != e.gen || e.dead {
		return 0
	}
	at := page.Newest.UnixMicro()
	page.Rows(func(base, _ int64, hashes []byte) {
		if base > e.verified { // skip rows that wrote appended during the read
			e.appendLocked(p, base, hashes, at)
		}
	})
	if len(page.Bases) == 0 {
		e.verified = max(e.verified, from.tip) // the rows up to there were purged
	}
	e.tip = max(e.tip, e.verified)
	if e.tip-e.verified <= gapSmall {
		e.cold, e.reserved = false, 0
	}
	return e.chargeLocked()
}
