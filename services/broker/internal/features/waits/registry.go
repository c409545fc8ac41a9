package waits

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wakeup"
)

// offsets is a range of messages in a partition, with both ends.
type offsets struct{ from, to int64 }

// wait is one request. Once it is added, registry.mu protects its mutable fields.
type wait struct {
	key
	queue  string
	began  time.Time
	resume Resume
	wake   chan struct{} // holds a token when it has its result, or should check itself

	state     string                // the one that decides among the ranges that have one
	ranges    map[uuid.UUID]offsets // those that the group has not passed, by partition
	named     map[uuid.UUID]bool    // the partitions among them that are asked about next
	announced bool                  // the group may have moved in any partition since the last check began
}

// shares reports whether the wait is checked by the broker's poll.
func (w *wait) shares() bool { return w.partition != uuid.Nil }

// precedence has the states of ranges, the one that decides for a whole wait last.
var precedence = []string{completed, skipped, paused, halted}

// result returns the state with which the wait ends, or "" if it goes on.
func (w *wait) result() string {
	if len(w.ranges) > 0 && (w.state == completed || w.state == skipped) {
		return ""
	}
	return w.state
}

// key selects the waits that an ack concerns. A wait for several partitions has no partition in its key.
type key struct {
	tenant, partition uuid.UUID
	group             string
}

// registry holds the waits of a broker.
type registry struct {
	kicked chan struct{} // holds a token while a wait that shares may be announced
	count  atomic.Int64  // spares acks the lock while nothing waits

	mu    sync.Mutex
	waits map[key]map[*wait]struct{}
}

func newRegistry() registry {
	return registry{kicked: make(chan struct{}, 1), waits: map[key]map[*wait]struct{}{}}
}

// add registers a wait. An ack since its first statement is found by the periodic check.
func (r *registry) add(w *wait) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waits[w.key] == nil {
		r.waits[w.key] = map[*wait]struct{}{}
	}
	r.waits[w.key][w] = struct{}{}
	r.count.Add(1)
}

// remove undoes add, and returns the result of the wait.
func (r *registry) remove(w *wait) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if delete(r.waits[w.key], w); len(r.waits[w.key]) == 0 {
		delete(r.waits, w.key)
	}
	r.count.Add(-1)
	result := w.result()
	w.ranges = nil // a check that is under way must not change it
	return result
}

// announce is signal.Local.Progress.
func (r *registry) announce(tenant, partition uuid.UUID, group string) {
	if r.count.Load() == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if partition != uuid.Nil {
		r.mark(key{tenant, partition, group})
		for w := range r.waits[key{tenant: tenant, group: group}] {
			if w.name(partition) {
				wakeup.Send(w.wake)
			}
		}
		return
	}
	for k := range r.waits {
		if k.tenant == tenant && k.group == group {
			r.mark(k)
		}
	}
}

func (r *registry) mark(k key) {
	for w := range r.waits[k] {
		if w.announced = true; w.shares() {
			wakeup.Send(r.kicked)
		} else {
			wakeup.Send(w.wake)
		}
	}
}

// name has a partition asked about next, and reports whether the wait has a range in it.
func (w *wait) name(partition uuid.UUID) bool {
	_, ok := w.ranges[partition]
	if ok {
		w.named[partition] = true
	}
	return ok
}

// question asks where a group stands with a range. Equal ones are asked once.
type question struct {
	key
	offsets
}

// take adds questions about up to n ranges of a wait: the named ones, and then any.
func (w *wait) take(n int, questions map[question]string) {
	for _, partitions := range []iter.Seq[uuid.UUID]{maps.Keys(w.named), maps.Keys(w.ranges)} {
		for p := range partitions {
			if len(questions) >= n {
				return
			}
			delete(w.named, p)
			questions[question{key{w.tenant, p, w.group}, w.ranges[p]}] = ""
		}
	}
}

// apply records the state of a wait's range in a partition, and reports whether it had one.
func (w *wait) apply(partition uuid.UUID, states map[question]string) bool {
	o, ok := w.ranges[partition]
	state := states[question{key{w.tenant, partition, w.group}, o}]
	if !ok || state == "" {
		return false
	}
	if slices.Index(precedence, state) > slices.Index(precedence, w.state) {
		w.state = state
	}
	delete(w.ranges, partition)
	delete(w.named, partition)
	return true
}

// locked runs fn with the lock.
func (r *registry) locked(fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn()
}
