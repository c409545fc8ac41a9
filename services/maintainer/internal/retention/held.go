package retention

import (
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/store"
)

// heldRange is a range of a queue's partitions in which some were due but held at the last check.
// It begins where the previous range ends.
type heldRange struct {
	to         store.LaneKey
	partitions int // number of held partitions; at most about pagePartitions
	delay      time.Duration
	next       time.Time // time of the next check
}

// heldPartitions holds the ranges of one queue. They have no gaps, so a partition whose watermark
// was repaired falls either into a range or after all of them, and is found in both cases.
type heldPartitions struct {
	floor  store.LaneKey // where the first range begins
	ranges []heldRange
}

// rebase moves the floor and drops the ranges below it, since those partitions are checked in every
// cycle.
func (h *heldPartitions) rebase(floor store.LaneKey) {
	h.floor = floor
	below := slices.IndexFunc(h.ranges, func(r heldRange) bool { return before(floor, r.to) })
	if below < 0 {
		below = len(h.ranges)
	}
	h.ranges = slices.Delete(h.ranges, 0, below)
}

// top returns the key at which the fresh partitions begin.
func (h *heldPartitions) top() store.LaneKey { return h.from(len(h.ranges)) }

func (h *heldPartitions) from(i int) store.LaneKey {
	if i == 0 {
		return h.floor
	}
	return h.ranges[i-1].to
}

// due returns the index of the most overdue range, or -1 if none is due. This order keeps any range
// from starving when there is no time for all of them.
func (h *heldPartitions) due(now time.Time) int {
	first := -1
	for i := range h.ranges {
		if next := h.ranges[i].next; !next.After(now) && (first < 0 || next.Before(h.ranges[first].next)) {
			first = i
		}
	}
	return first
}

// add appends a range after all others.
func (h *heldPartitions) add(to store.LaneKey, partitions int, now time.Time) {
	if partitions == 0 {
		return
	}
	h.ranges = append(h.ranges, heldRange{to: to, partitions: partitions, delay: HeldMin, next: now.Add(HeldMin)})
}

// settle records how many held partitions a check found in a range. An empty range is absorbed by
// the next one.
func (h *heldPartitions) settle(i, partitions int, now time.Time) {
	if partitions == 0 {
		h.ranges = slices.Delete(h.ranges, i, i+1)
		return
	}
	r := &h.ranges[i]
	r.partitions = partitions
	r.delay = min(max(2*r.delay, HeldMin), HeldMax)
	r.next = now.Add(r.delay)
	h.merge(i)
}

// merge joins a range with the previous one if both are small and have the same delay.
func (h *heldPartitions) merge(i int) {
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

// count returns the number of held partitions.
func (h *heldPartitions) count() (n int64) {
	for i := range h.ranges {
		n += int64(h.ranges[i].partitions)
	}
	return n
}
