package retention

import (
	"slices"
	"time"

	"github.com/google/uuid"
)

// retryList holds the partitions of one phase whose step failed or timed out on a lock. Retrying
// them in every cycle would use up the time of the partitions after them.
type retryList struct {
	least, most time.Duration // bounds of the doubling delay
	queues      map[uuid.UUID]map[uuid.UUID]retryEntry
	n           int
}

type retryEntry struct {
	delay time.Duration
	next  time.Time // time of the next attempt
}

func newRetryList(least, most time.Duration) retryList {
	return retryList{least: least, most: most, queues: map[uuid.UUID]map[uuid.UUID]retryEntry{}}
}

// put adds a partition to the list or doubles its delay. If the list is full, a new partition is
// not added and is tried again in the next cycle.
func (a *retryList) put(queue, partition uuid.UUID, now time.Time) {
	l, known := a.queues[queue][partition]
	if !known {
		if a.n >= RetryListMax {
			return
		}
		a.n++
	}
	if a.queues[queue] == nil {
		a.queues[queue] = map[uuid.UUID]retryEntry{}
	}
	l.delay = min(max(2*l.delay, a.least), a.most)
	l.next = now.Add(l.delay)
	a.queues[queue][partition] = l
}

func (a *retryList) has(queue, partition uuid.UUID) bool {
	_, ok := a.queues[queue][partition]
	return ok
}

func (a *retryList) drop(queue, partition uuid.UUID) {
	if !a.has(queue, partition) {
		return
	}
	a.n--
	if delete(a.queues[queue], partition); len(a.queues[queue]) == 0 {
		delete(a.queues, queue)
	}
}

// due returns the partitions of a queue that are ready for a retry, most overdue first.
func (a *retryList) due(queue uuid.UUID, now time.Time) (out []uuid.UUID) {
	partitions := a.queues[queue]
	for partition := range partitions {
		if !partitions[partition].next.After(now) {
			out = append(out, partition)
		}
	}
	slices.SortFunc(out, func(x, y uuid.UUID) int {
		if c := partitions[x].next.Compare(partitions[y].next); c != 0 {
			return c
		}
		return slices.Compare(x[:], y[:])
	})
	return out
}

// keep drops the entries of every queue for which due returns false.
func (a *retryList) keep(due func(queue uuid.UUID) bool) {
	for queue, partitions := range a.queues {
		if !due(queue) {
			a.n -= len(partitions)
			delete(a.queues, queue)
		}
	}
}
