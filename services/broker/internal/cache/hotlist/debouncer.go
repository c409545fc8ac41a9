package hotlist

import (
	"sync"
	"time"
)

// wakeAction tells the caller of debouncer.add what to do.
type wakeAction int

const (
	wakeDeferred  wakeAction = iota // an already scheduled tick delivers the wake
	wakeNeedsTick                   // the caller must schedule that tick
	wakeNow
)

// debouncer coalesces the wakes of one queue. The first wake after a pause is delivered
// immediately, and those within the next interval are delivered together.
type debouncer struct {
	mu         sync.Mutex // protects the fields below; never held with another lock
	last       int64
	partitions []string
	many       bool // more than debounceMax partitions were added
	queued     bool
}

func (b *debouncer) add(partition string, now int64, interval time.Duration) wakeAction {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.queued && (b.last == 0 || now-b.last >= int64(interval)) {
		b.last = now
		return wakeNow
	}
	switch n := len(b.partitions); {
	case n > 0 && b.partitions[n-1] == partition: // the hub coalesces non-adjacent repeats
	case n == debounceMax:
		b.many = true
	default:
		b.partitions = append(b.partitions, partition)
	}
	if b.queued {
		return wakeDeferred
	}
	b.queued = true
	return wakeNeedsTick
}

// take returns the deferred wakes and resets the debouncer. The caller owns the slice.
func (b *debouncer) take(now int64) (partitions []string, many bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	partitions, many = b.partitions, b.many
	b.partitions, b.many, b.queued, b.last = nil, false, false, now
	return partitions, many
}

// deferWakes schedules a tick that delivers the deferred wakes of a queue.
func (l *List) deferWakes(q *queue, interval time.Duration) {
	l.timerMu.Lock()
	l.dirty = append(l.dirty, q)
	l.timerMu.Unlock()
	l.scheduleTick(l.now() + int64(interval))
}

// flushWakes delivers the deferred wakes of all queues.
func (l *List) flushWakes(now int64) {
	l.timerMu.Lock()
	dirty := l.dirty
	l.dirty = nil
	l.timerMu.Unlock()
	for _, q := range dirty {
		partitions, many := q.debouncer.take(now)
		if many {
			l.deps.Waker.Wake(q.tenant, q.queue, "")
			continue
		}
		for _, partition := range partitions {
			l.deps.Waker.Wake(q.tenant, q.queue, partition)
		}
	}
}
