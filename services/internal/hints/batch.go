package hints

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"time"
)

// batchLimit bounds the hints that wait for a flush.
const batchLimit = 200_000

// waitInterval is the least time between two flushes for hints that may wait.
const waitInterval = 100 * time.Millisecond

// batch is a bounded queue without duplicates.
type batch struct {
	mu     sync.Mutex // protects list, index, base and due
	limit  int
	list   []Hint
	index  map[Hint]int // position in list of each key, offset by base
	base   int
	due    time.Time     // of the latest signal for hints that may wait
	ready  chan struct{} // signalled when the batch may be non-empty
	urgent chan struct{} // signalled when it may contain an urgent hint
}

func newBatch(limit int) *batch {
	return &batch{limit: limit, index: make(map[Hint]int), ready: make(chan struct{}, 1), urgent: make(chan struct{}, 1)}
}

// add reports false when the batch is full.
func (b *batch) add(h *Hint) bool {
	key := h.key()
	b.mu.Lock()
	defer b.mu.Unlock()
	if i, ok := b.index[key]; ok {
		b.list[i-b.base].merge(h)
		return true
	}
	if len(b.list) >= b.limit {
		return false
	}
	b.index[key] = b.base + len(b.list)
	b.list = append(b.list, *h)
	if h.mayWait {
		b.signalLater()
		return true
	}
	b.signal()
	if h.Kind.urgent() {
		raise(b.urgent)
	}
	return true
}

func (b *batch) signal() { raise(b.ready) }

// signalLater schedules a signal unless one is still to come. The caller holds b.mu.
func (b *batch) signalLater() {
	if now := time.Now(); !now.Before(b.due) {
		wait := max(b.due.Add(waitInterval).Sub(now), 0)
		b.due = now.Add(wait)
		time.AfterFunc(wait, b.signal)
	}
}

func lower(token <-chan struct{}) {
	select {
	case <-token:
	default:
	}
}

func raise(token chan<- struct{}) {
	select {
	case token <- struct{}{}:
	default:
	}
}

// take removes the oldest hints up to a budget of bytes, and at least one. It returns them sorted
// by queue.
func (b *batch) take(budget int, into []Hint) []Hint {
	b.mu.Lock()
	n := 0
	for n < len(b.list) && budget > 0 {
		budget -= b.list[n].size()
		n++
	}
	into = append(into[:0], b.list[:n]...)
	for i := range into {
		delete(b.index, into[i].key())
	}
	b.base += n
	if b.list = b.list[n:]; len(b.list) == 0 {
		b.list, b.base = nil, 0 // release the memory of a burst
		lower(b.ready)
		lower(b.urgent)
	}
	b.mu.Unlock()
	slices.SortStableFunc(into, func(x, y Hint) int {
		if c := bytes.Compare(x.Tenant[:], y.Tenant[:]); c != 0 {
			return c
		}
		return strings.Compare(x.Queue, y.Queue)
	})
	return into
}

func (b *batch) len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.list)
}
