package round

import (
	"sync"
	"time"
)

const (
	// loadLifetime is how long the size of the last rounds says something about the load.
	loadLifetime = 100 * time.Millisecond
	// gatherRounds limits the wait for more pushes, in durations of the last round.
	gatherRounds = 4
	// quietGather limits it unless the Runner is busy. A producer nearby that sends one message after the other needs less.
	quietGather = time.Millisecond
)

// load follows the pushes of the last rounds. Rounds grow only while requests queue up for the database.
type load struct {
	mu       sync.Mutex // protects the fields below; no lock is taken under it
	average  float64    // pushes in a round
	ended    time.Time  // of the last round with pushes
	took     time.Duration
	waiting  int           // pushes that have arrived since that round began
	expected int           // those, when it ended, and its own
	gathered chan struct{} // closed when as many are waiting; nil unless a round waits for that
}

// Pushed announces n pushes for the next round, each for one partition. With full, the waiting pushes are worth a
// further round.
func (r *Runner) Pushed(n int, full bool) {
	l := &r.load
	l.mu.Lock()
	if l.waiting += n; l.gathered != nil && (full || l.waiting >= l.expected) {
		close(l.gathered)
		l.gathered = nil
	}
	l.mu.Unlock()
	r.start(full)
}

// take returns the number of pushes for a round that begins.
func (l *load) take() (pushes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	pushes, l.waiting, l.gathered = l.waiting, 0, nil
	return pushes
}

// record notes a round with pushes before they get their responses.
func (l *load) record(pushes int, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.ended) > took+loadLifetime {
		l.average = 0
	}
	l.average += (float64(pushes) - l.average) / 8
	l.ended, l.took, l.expected = time.Now(), took, pushes+l.waiting
}

// Busy reports whether the database is the bottleneck, so that larger calls are worth a delay.
func (r *Runner) Busy() bool {
	l := &r.load
	l.mu.Lock()
	defer l.mu.Unlock()
	return r.cfg.Admission.BusyRequests == 0 || 2*l.average >= float64(r.cfg.Admission.BusyRequests) && time.Since(l.ended) <= loadLifetime
}

// gather waits for the producers that the last round has answered. They send their next pushes together, and would
// otherwise alternate with the others in rounds of half the size. A single producer has nobody to wait for.
func (r *Runner) gather() {
	l, gathered, limit := &r.load, make(chan struct{}), r.cfg.Fusion.MaxGather
	if !r.Busy() {
		limit = min(limit, quietGather)
	}
	l.mu.Lock()
	wait := min(gatherRounds*l.took, limit) - time.Since(l.ended)
	if l.expected == 1 || l.waiting >= l.expected || wait <= 0 {
		l.mu.Unlock()
		return
	}
	l.gathered = gathered
	l.mu.Unlock()
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-gathered:
	case <-timer.C:
	}
}
