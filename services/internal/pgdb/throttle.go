package pgdb

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
)

const (
	// resetPause is the minimum time between two pool resets. Every write fails on a read-only
	// server, and resetting on each failure would open over a hundred connections a second. One
	// reset a second still finds a new primary within a second after the address points to it.
	resetPause = time.Second

	// Backoff bounds for connecting to a server that rejects connections. Each attempt makes the
	// server fork a process, and without backoff a loaded broker would make hundreds of attempts a
	// second.
	firstRejectionPause = 15 * time.Millisecond
	lastRejectionPause  = 750 * time.Millisecond

	// sharePause is the interval of polling for an idle connection while the server rejects new
	// ones. pgxpool only waits when it is at its maximum size.
	sharePause = 10 * time.Millisecond
)

// resetThrottle limits how often a pool is reset. It is safe for concurrent use.
type resetThrottle struct {
	mu   sync.Mutex // protects next
	next time.Time
}

// due reports whether the pool may be reset now. If so, it starts the next interval.
func (r *resetThrottle) due(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Before(r.next) {
		return false
	}
	r.next = now.Add(resetPause)
	return true
}

var errBackoff = errors.New("backing off after the server rejected a connection")

// connectBackoff limits connection attempts to a server that rejects them. After a
// rejection it allows one attempt at a time, with jittered exponential backoff, until one succeeds.
// In between, callers get the last rejection as their error. It is safe for concurrent use.
type connectBackoff struct {
	mu       sync.Mutex // protects the fields below
	last     error      // nil while the server accepts connections
	failures int
	next     time.Time // when the next connection may be tried
}

// admit returns nil if the caller may try to connect now, and the last rejection otherwise.
func (r *connectBackoff) admit(now time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		return nil
	}
	if now.Before(r.next) {
		return fmt.Errorf("%w: %w", errBackoff, r.last)
	}
	r.wait(now)
	return nil
}

// wait starts the next backoff. The caller holds r.mu.
func (r *connectBackoff) wait(now time.Time) {
	r.next = now.Add(lifecycle.Backoff(r.failures, firstRejectionPause, lastRejectionPause))
	r.failures++
}

// record starts the backoff after a failed attempt. Concurrent failures share one backoff.
func (r *connectBackoff) record(err error, now time.Time) {
	if errors.Is(err, errBackoff) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last, r.failures = err, 0
		r.wait(now)
	}
}

// reset ends the backoff after a successful connection.
func (r *connectBackoff) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = nil
}
