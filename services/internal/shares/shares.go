// Package shares divides a fixed number of places, such as connections, among kinds of work, so that a kind whose
// calls are stuck cannot take them all.
package shares

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"time"
)

// Fits reports whether a kind that holds some places may take another. It may while it holds no more than are
// free. The first kind that is stuck thus gets half of the places, the next half of the rest, and so on.
func Fits(held, free int) bool { return free > 0 && held <= free }

// Set hands out places by the rule of Fits, and otherwise in order of arrival. It is safe for concurrent use.
type Set struct {
	// MaxWaiting limits the callers of one kind that wait, unless it is 0. It must be set before the first use.
	MaxWaiting int

	mu      sync.Mutex // protects the fields below
	free    int
	held    map[string]int
	waiting map[string]*list.List // of *waiter; never empty
	waits   int64
	waited  time.Duration
}

type waiter struct {
	since   time.Time
	granted chan struct{}
}

// New returns a Set of size places.
func New(size int) *Set {
	return &Set{free: size, held: map[string]int{}, waiting: map[string]*list.List{}}
}

// Acquire waits for a place until ctx ends. After a success, Release must be called once with the same kind.
func (s *Set) Acquire(ctx context.Context, kind string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if Fits(s.held[kind], s.free) { // then none of this kind waits
		s.add(kind, 1)
		return nil
	}
	if s.waiting[kind] == nil {
		s.waiting[kind] = list.New()
	} else if s.waiting[kind].Len() == s.MaxWaiting {
		return fmt.Errorf("%d callers are waiting", s.MaxWaiting)
	}
	w := &waiter{since: time.Now(), granted: make(chan struct{})}
	place := s.waiting[kind].PushBack(w)
	s.mu.Unlock()
	select {
	case <-w.granted:
	case <-ctx.Done():
	}
	s.mu.Lock()
	s.waits, s.waited = s.waits+1, s.waited+time.Since(w.since)
	select {
	case <-w.granted:
		return nil
	default:
		s.remove(kind, place)
		return ctx.Err()
	}
}

// Admits reports whether a kind would get a place at once.
func (s *Set) Admits(kind string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Fits(s.held[kind], s.free)
}

// Release returns a place.
func (s *Set) Release(kind string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.add(kind, -1)
	for {
		var first *waiter
		for k, line := range s.waiting {
			if w, _ := line.Front().Value.(*waiter); Fits(s.held[k], s.free) && (first == nil || w.since.Before(first.since)) {
				kind, first = k, w
			}
		}
		if first == nil {
			return
		}
		s.add(kind, 1)
		s.remove(kind, s.waiting[kind].Front())
		close(first.granted)
	}
}

// Waits returns how many callers have had to wait, and for how long in all.
func (s *Set) Waits() (int64, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waits, s.waited
}

func (s *Set) add(kind string, n int) {
	s.free -= n
	if s.held[kind] += n; s.held[kind] == 0 {
		delete(s.held, kind)
	}
}

func (s *Set) remove(kind string, place *list.Element) {
	if s.waiting[kind].Remove(place); s.waiting[kind].Len() == 0 {
		delete(s.waiting, kind)
	}
}
