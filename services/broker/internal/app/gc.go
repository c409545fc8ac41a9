package app

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
)

// The runtime collects garbage when the heap has grown by a percentage. A broker has a small live
// heap but allocates a lot, so that would happen many times a second. This file adjusts the
// percentage after every collection, so that the heap can always grow to a minimum size. GOMEMLIMIT
// still takes precedence.

// live is the runtime metric for the heap size after the last collection.
const live = "/gc/heap/live:bytes"

// heapFloor adjusts the GC percentage until it is stopped.
type heapFloor struct {
	floor   uint64
	percent int
	set     int // percent in force
	stopped atomic.Bool
}

// KeepHeapFloor lets the heap grow to floor bytes, and by at least percent, before it is collected.
// stop restores percent. Only one may be active at a time.
func KeepHeapFloor(floor uint64, percent int) (stop func()) {
	p := &heapFloor{floor: floor, percent: percent}
	p.adjust()
	p.watch()
	return func() {
		p.stopped.Store(true)
		debug.SetGCPercent(percent)
	}
}

// sentinel is allocated as garbage, so that its cleanup signals a collection. It must not be tiny,
// because tiny objects share their memory with others.
type sentinel struct{ _ [4]uint64 }

// watch calls adjust after the next collection.
func (p *heapFloor) watch() {
	runtime.AddCleanup(new(sentinel), func(p *heapFloor) {
		if !p.stopped.Load() {
			p.adjust()
			p.watch()
		}
	}, p)
}

// adjust sets the percentage for the current live heap. It skips small changes, because each change
// stops the world.
func (p *heapFloor) adjust() {
	want := gcPercent(heapLive(), p.floor, p.percent)
	if d := want - p.set; d > p.set/10 || -d > p.set/10 {
		p.set = want
		debug.SetGCPercent(want)
	}
}

func heapLive() uint64 {
	s := []metrics.Sample{{Name: live}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// gcPercent returns the growth in percent that takes a heap of live bytes to floor, but at least
// percent.
func gcPercent(live, floor uint64, percent int) int {
	// The runtime assumes at least this heap size at 100 percent.
	const least = 4 << 20
	live = max(live, least)
	if live >= floor {
		return percent
	}
	return max(percent, int(min((floor-live)*100/live, math.MaxInt32)))
}

// limit adjusts the runtime's memory limit until it is stopped.
type limit struct {
	target func() int64
	most   int64 // GOMEMLIMIT

	mu      sync.Mutex // protects what follows
	set     int64
	stopped bool
}

// LimitHeap makes the runtime collect garbage as needed to stay within target bytes, until stop is
// called. It reads target again after every collection. When the live heap gets close to target, the
// limit rises to a quarter above it, so that the collector does not run constantly. A lower
// GOMEMLIMIT takes precedence, and GOMEMLIMIT=off removes the limit.
func LimitHeap(target func() int64) (stop func()) {
	if os.Getenv("GOMEMLIMIT") == "off" {
		return func() {}
	}
	l := &limit{target: target, most: debug.SetMemoryLimit(-1)}
	l.adjust()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.stopped = true
		debug.SetMemoryLimit(l.most)
	}
}

// adjust sets the limit for the current live heap, and again after the next collection.
func (l *limit) adjust() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return
	}
	if want := min(max(l.target(), needed()*5/4), l.most); want != l.set {
		l.set = want
		debug.SetMemoryLimit(want)
	}
	runtime.AddCleanup(new(sentinel), (*limit).adjust, l)
}

// needed is the memory that no collection can free, in bytes.
func needed() int64 {
	s := []metrics.Sample{{Name: live}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() + s[1].Value.Uint64())
}
