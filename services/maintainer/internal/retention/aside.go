package retention

import (
	"slices"
	"time"

	"github.com/google/uuid"
)

// aside are the partitions of one phase that could not be worked on: somebody else had
// their lock, or their step failed. Meeting them again in every cycle would use up
// the time of the partitions behind them.
type aside struct {
	least, most time.Duration // for how long one is left alone, doubling
	queues      map[uuid.UUID]map[uuid.UUID]asidePartition
	n           int
}

type asidePartition struct {
	delay time.Duration
	next  time.Time // to try it again
}

func newAside(least, most time.Duration) aside {
	return aside{least: least, most: most, queues: map[uuid.UUID]map[uuid.UUID]asidePartition{}}
}

// put leaves a partition alone from now on, for longer than the last time. One for which
// there is no room will be met again in the next cycle.
func (a *aside) put(queue, partition uuid.UUID, now time.Time) {
	l, known := a.queues[queue][partition]
	if !known {
		if a.n >= AsidePartitions {
			return
		}
		a.n++
	}
	if a.queues[queue] == nil {
		a.queues[queue] = map[uuid.UUID]asidePartition{}
	}
	l.delay = min(max(2*l.delay, a.least), a.most)
	l.next = now.Add(l.delay)
	a.queues[queue][partition] = l
}

func (a *aside) has(queue, partition uuid.UUID) bool {
	_, ok := a.queues[queue][partition]
	return ok
}

func (a *aside) drop(queue, partition uuid.UUID) {
	if !a.has(queue, partition) {
		return
	}
	a.n--
	if delete(a.queues[queue], partition); len(a.queues[queue]) == 0 {
		delete(a.queues, queue)
	}
}

// due are the partitions of a queue whose time has come, the longest overdue one first.
func (a *aside) due(queue uuid.UUID, now time.Time) (out []uuid.UUID) {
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

// keep forgets the partitions of all queues but those.
func (a *aside) keep(due func(queue uuid.UUID) bool) {
	for queue, partitions := range a.queues {
		if !due(queue) {
			a.n -= len(partitions)
			delete(a.queues, queue)
		}
	}
}
