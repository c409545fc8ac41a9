package hotlist

import (
	"context"
	"math"
	"time"

	"github.com/queenmq/queen/services/internal/wakeup"
)

const never = math.MaxInt64

// arm registers a ring with timerLoop and schedules a tick for due. The caller may hold slotSet.mu.
func (r *ring) arm(due int64) {
	l := r.queue.list
	if !r.armed.Swap(true) {
		l.timerMu.Lock()
		l.armed = append(l.armed, r)
		l.timerMu.Unlock()
	}
	l.scheduleTick(l.tickFor(due))
}

// tickFor returns the time of the tick that handles a slot. A slot that is due soon gets its own
// tick. Later ones are rounded down to a multiple of WheelTick, and that tick schedules the next.
func (l *List) tickFor(due int64) int64 {
	if now := l.now(); due-now < 2*int64(WheelTick) {
		return max(due, now+int64(tickMin))
	}
	return due - due%int64(WheelTick)
}

// scheduleTick makes the next tick happen no later than at.
func (l *List) scheduleTick(at int64) {
	for {
		p := l.nextTick.Load()
		if p != 0 && p <= at {
			return
		}
		if l.nextTick.CompareAndSwap(p, at) {
			wakeup.Send(l.timerKick)
			return
		}
	}
}

// tick advances the wheels and schedules the next tick.
func (l *List) tick() {
	l.nextTick.Store(0)
	now := l.now()
	if next := l.turnWheels(now); next != never {
		l.scheduleTick(l.tickFor(next))
	}
}

// turnWheels makes the due slots of all rings ready and wakes pops for them. It returns the time at
// which the next slot is due.
func (l *List) turnWheels(now int64) (next int64) {
	l.timerMu.Lock()
	rings := l.armed
	l.armed = nil
	l.timerMu.Unlock()
	next = never
	keep := rings[:0]
	var partitions [wakeMax]int32
	for _, r := range rings {
		if r.dropped.Load() {
			continue
		}
		due, woken := r.turnWheel(now, partitions[:0])
		r.queue.wakeAll(woken)
		if due == never {
			r.armed.Store(false)
			// A concurrent park may have seen the ring as still armed, so check again.
			if r.counts()[wheel] == 0 || r.armed.Swap(true) {
				continue
			}
			due = now
		}
		next = min(next, due)
		keep = append(keep, r)
	}
	l.timerMu.Lock()
	l.armed = append(keep, l.armed...)
	l.timerMu.Unlock()
	return next
}

// wakeAll wakes one pop for each of the given partitions.
func (q *queue) wakeAll(partitions []int32) {
	if len(partitions) == 0 {
		return
	}
	names := make([]string, 0, len(partitions))
	q.mu.RLock()
	for _, partition := range partitions {
		if name := q.table.name(partition); name != "" {
			names = append(names, name)
		}
	}
	q.mu.RUnlock()
	for _, name := range names {
		q.list.deps.Waker.Wake(q.tenant, q.queue, name)
	}
}

// timerLoop runs the scheduled ticks, and sleeps while none is scheduled.
func (l *List) timerLoop(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		wait := time.Hour
		if p := l.nextTick.Load(); p != 0 {
			wait = time.Duration(max(0, p-l.now()))
		}
		timer.Reset(wait)
		select {
		case <-ctx.Done():
			return
		case <-l.timerKick:
		case <-timer.C:
			l.tick()
		}
	}
}

// heapEntry is a parked slot and the time at which it is due.
type heapEntry struct {
	due       int64
	partition int32
}

// heap is a min-heap ordered by due time. container/heap is not used because it would allocate for
// every entry.
type heap []heapEntry

func (h *heap) push(v heapEntry) {
	*h = append(*h, v)
	q := *h
	i := len(q) - 1
	for i > 0 {
		up := (i - 1) / 2
		if q[up].due <= v.due {
			break
		}
		q[i] = q[up]
		i = up
	}
	q[i] = v
}

func (h *heap) pop() heapEntry {
	q := *h
	root, last := q[0], q[len(q)-1]
	q = q[:len(q)-1]
	if len(q) > 0 {
		q.sink(0, last)
	}
	*h = q
	if cap(q) > 1024 && len(q) < cap(q)/4 {
		*h = append(make(heap, 0, cap(q)/2), q...) // release the memory of a burst
	}
	return root
}

// sink sifts v down from position i.
func (h heap) sink(i int, v heapEntry) {
	for {
		child := 2*i + 1
		if child >= len(h) {
			break
		}
		if child+1 < len(h) && h[child+1].due < h[child].due {
			child++
		}
		if h[child].due >= v.due {
			break
		}
		h[i] = h[child]
		i = child
	}
	h[i] = v
}

// visit calls f for the entries at and below position i that are due no later than limit, until f
// returns false. It skips the later entries without reading them all.
func (h heap) visit(i int, limit int64, f func(heapEntry) bool) bool {
	return i >= len(h) || h[i].due > limit || f(h[i]) && h.visit(2*i+1, limit, f) && h.visit(2*i+2, limit, f)
}

// prune removes the entries for which keep returns false.
func (h *heap) prune(keep func(heapEntry) bool) {
	q := (*h)[:0]
	for _, v := range *h {
		if keep(v) {
			q = append(q, v)
		}
	}
	for i := len(q)/2 - 1; i >= 0; i-- {
		q.sink(i, q[i])
	}
	*h = q
}
