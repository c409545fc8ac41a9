package app

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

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
