package app

import (
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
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
