package retention

import (
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/store"
)

// heldRange is a part of the order of a queue's partitions in which some were due and
// held when it was last looked at. It begins where the range before it ends.
type heldRange struct {
	to         store.LaneKey
	partitions int // held ones; at most about pagePartitions
	delay      time.Duration
	next       time.Time // to look at it again
}

// heldPartitions are the held ranges of one queue. There is no gap between them: a
// partition whose watermark was repaired lands in one of them, or above them all, and
// is found either way.
type heldPartitions struct {
	floor  store.LaneKey // where the first range begins
	ranges []heldRange
}

// rebase moves the floor. What lies below it is looked at in every cycle anyway.
func (h *heldPartitions) rebase(floor store.LaneKey) {
	h.floor = floor
	below := slices.IndexFunc(h.ranges, func(r heldRange) bool { return before(floor, r.to) })
	if below < 0 {
		below = len(h.ranges)
	}
	h.ranges = slices.Delete(h.ranges, 0, below)
}

// top is where the fresh partitions begin.
func (h *heldPartitions) top() store.LaneKey { return h.from(len(h.ranges)) }

func (h *heldPartitions) from(i int) store.LaneKey {
	if i == 0 {
		return h.floor
	}
	return h.ranges[i-1].to
}

// due is the range whose time came first, below 0 when none has come. Where there is
// no time for all, none is left out for ever.
func (h *heldPartitions) due(now time.Time) int {
	first := -1
	for i := range h.ranges {
		if next := h.ranges[i].next; !next.After(now) && (first < 0 || next.Before(h.ranges[first].next)) {
			first = i
		}
	}
	return first
}

// add takes in a range above all others.
func (h *heldPartitions) add(to store.LaneKey, partitions int, now time.Time) {
	if partitions == 0 {
		return
	}
	h.ranges = append(h.ranges, heldRange{to: to, partitions: partitions, delay: HeldMin, next: now.Add(HeldMin)})
}

// settle says what was found in a range. An empty one goes to its neighbour above.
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

// merge joins a range with the one below it, where both are small and wait
// equally long.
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

// partitions is how many partitions are held.
func (h *heldPartitions) lanes() (n int64) {
	for i := range h.ranges {
		n += int64(h.ranges[i].partitions)
	}
	return n
}
