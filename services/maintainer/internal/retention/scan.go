package retention

import (
	"bytes"
	"slices"
	"time"

	"github.com/google/uuid"
)

// keyRange is a range of a queue's partitions in page order, from after (exclusive) to until
// (inclusive). A zero after means the beginning, and a zero until means the cutoff.
type keyRange struct{ after, until PartitionKey }

// scan selects the pages of one queue that a pass reads.
type scan interface {
	// next returns the range from which to read the next page, or false at the end. It does not
	// advance the scan.
	next() (keyRange, bool)
	// seen advances the scan past a fully processed page. unconsumed is the number of its partitions that
	// remain due but could not be deleted.
	seen(page Page, unconsumed int)
	// touched records a deletion in the current range.
	touched()
}

// fullScan reads every due partition.
type fullScan struct {
	at   PartitionKey
	done bool
}

func (s *fullScan) next() (keyRange, bool) { return keyRange{after: s.at}, !s.done }

func (s *fullScan) seen(page Page, _ int) {
	s.at = page.Last
	s.done = page.Examined < pagePartitions
}

func (s *fullScan) touched() {}

// These are the stages of an unconsumedScan.
const (
	aged   = iota // partitions due by the age rule, which are never unconsumed
	fresh         // partitions that became due since the last pass
	ranges        // unconsumed ranges due for a recheck, most overdue first
	done
)

// unconsumedScan reads a queue's partitions for the two retention rules and maintains its unconsumed ranges.
type unconsumedScan struct {
	unconsumed *unconsumedPartitions
	stage      int
	afterAged  int          // the stage that follows aged
	at         PartitionKey // position reached in this stage
	i          int          // index of the current range; negative if none
	found      int          // unconsumed partitions found in the current range
}

func newUnconsumedScan(unconsumed *unconsumedPartitions, q QueuePlan) *unconsumedScan {
	c := &unconsumedScan{unconsumed: unconsumed, afterAged: fresh, i: -1}
	if !consumes(q) {
		unconsumed.ranges, c.afterAged = nil, done
	}
	if q.All == nil {
		c.stage = c.afterAged
		unconsumed.rebase(PartitionKey{})
		return c
	}
	unconsumed.rebase(lastKeyAt(*q.All))
	return c
}

// consumes reports whether the consumed rule can delete anything that the age rule cannot.
func consumes(q QueuePlan) bool {
	return q.Completed != nil && (q.All == nil || q.Completed.After(*q.All))
}

// lastKeyAt returns a key that sorts after every partition whose oldest segment has that time.
func lastKeyAt(at time.Time) PartitionKey { return PartitionKey{At: at, ID: uuid.Max} }

func (c *unconsumedScan) next() (keyRange, bool) {
	switch c.stage {
	case aged:
		return keyRange{after: c.at, until: c.unconsumed.floor}, true
	case fresh:
		return keyRange{after: later(c.at, c.unconsumed.top())}, true
	case ranges:
		if c.i < 0 {
			c.i = c.unconsumed.due(time.Now())
		}
		if c.i >= 0 {
			return keyRange{after: later(c.at, c.unconsumed.from(c.i)), until: c.unconsumed.ranges[c.i].to}, true
		}
	}
	return keyRange{}, false
}

func (c *unconsumedScan) seen(page Page, unconsumed int) {
	c.at = page.Last
	end := page.Examined < pagePartitions
	switch c.stage {
	case aged:
		c.leave(end, c.afterAged)
	case fresh:
		c.unconsumed.add(page.Last, unconsumed, time.Now())
		c.leave(end, ranges)
	case ranges:
		c.found += unconsumed
		if end {
			c.unconsumed.settle(c.i, c.found, time.Now())
			c.i, c.found = -1, 0
		}
		c.leave(end, ranges)
	}
}

// leave moves on to the next stage or range if the page was the last one.
func (c *unconsumedScan) leave(end bool, next int) {
	if end {
		c.stage, c.at = next, PartitionKey{}
	}
}

func (c *unconsumedScan) touched() {
	if c.stage == ranges && c.i >= 0 {
		c.unconsumed.ranges[c.i].delay = 0
	}
}

// before compares keys in page order. Like PostgreSQL, it compares UUIDs bytewise.
func before(a, b PartitionKey) bool {
	if !a.At.Equal(b.At) {
		return a.At.Before(b.At)
	}
	return bytes.Compare(a.ID[:], b.ID[:]) < 0
}

func later(a, b PartitionKey) PartitionKey {
	if before(b, a) {
		return a
	}
	return b
}

// unconsumedRange is a range of a queue's partitions in which some were due but unconsumed at the last check.
// It begins where the previous range ends.
type unconsumedRange struct {
	to         PartitionKey
	partitions int // number of unconsumed partitions; at most about pagePartitions
	delay      time.Duration
	next       time.Time // time of the next check
}

// unconsumedPartitions holds the ranges of one queue. They have no gaps, so a partition whose watermark
// was repaired falls either into a range or after all of them, and is found in both cases.
type unconsumedPartitions struct {
	floor  PartitionKey // where the first range begins
	ranges []unconsumedRange
}

// rebase moves the floor and drops the ranges below it, since those partitions are checked in every
// pass.
func (h *unconsumedPartitions) rebase(floor PartitionKey) {
	h.floor = floor
	below := slices.IndexFunc(h.ranges, func(r unconsumedRange) bool { return before(floor, r.to) })
	if below < 0 {
		below = len(h.ranges)
	}
	h.ranges = slices.Delete(h.ranges, 0, below)
}

// top returns the key at which the fresh partitions begin.
func (h *unconsumedPartitions) top() PartitionKey { return h.from(len(h.ranges)) }

func (h *unconsumedPartitions) from(i int) PartitionKey {
	if i == 0 {
		return h.floor
	}
	return h.ranges[i-1].to
}

// due returns the index of the most overdue range, or -1 if none is due. This order keeps any range
// from starving when there is no time for all of them.
func (h *unconsumedPartitions) due(now time.Time) int {
	first := -1
	for i := range h.ranges {
		if next := h.ranges[i].next; !next.After(now) && (first < 0 || next.Before(h.ranges[first].next)) {
			first = i
		}
	}
	return first
}

// add appends a range after all others.
func (h *unconsumedPartitions) add(to PartitionKey, partitions int, now time.Time) {
	if partitions == 0 {
		return
	}
	h.ranges = append(h.ranges, unconsumedRange{to: to, partitions: partitions, delay: RecheckMin, next: now.Add(RecheckMin)})
}

// settle records how many unconsumed partitions a check found in a range. An empty range is absorbed by
// the next one.
func (h *unconsumedPartitions) settle(i, partitions int, now time.Time) {
	if partitions == 0 {
		h.ranges = slices.Delete(h.ranges, i, i+1)
		return
	}
	r := &h.ranges[i]
	r.partitions = partitions
	r.delay = min(max(2*r.delay, RecheckMin), RecheckMax)
	r.next = now.Add(r.delay)
	h.merge(i)
}

// merge joins a range with the previous one if both are small and have the same delay.
func (h *unconsumedPartitions) merge(i int) {
	if i == 0 {
		return
	}
	below, r := &h.ranges[i-1], h.ranges[i]
	if below.delay != r.delay || below.partitions+r.partitions > pagePartitions {
		return
	}
	below.to = r.to
	below.partitions += r.partitions
	if r.next.Before(below.next) {
		below.next = r.next
	}
	h.ranges = slices.Delete(h.ranges, i, i+1)
}

// count returns the number of unconsumed partitions.
func (h *unconsumedPartitions) count() (n int64) {
	for i := range h.ranges {
		n += int64(h.ranges[i].partitions)
	}
	return n
}
