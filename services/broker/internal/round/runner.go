package round

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// slowRound is how long pending work waits for a running round. It is several times a slow commit.
	slowRound = 50 * time.Millisecond
	// Full is the number of partitions from which pushes, acks or claims are worth a round of their own. Below it, the
	// fixed cost of a round dominates.
	Full = 32
)

// Store is the part of the database that a Runner needs. DB implements it.
type Store interface {
	Commit(ctx context.Context, w *Work) error
	AckWhole(ctx context.Context, rows []store.AckRow) ([]store.BatchOutcome, error)
	VersionPages(ctx context.Context, rows []Sample) ([]int64, error)
}

// Deps holds the dependencies of a Runner.
type Deps struct {
	Store     Store
	Admission *limits.Admission
	// WritePushes takes the next bundle, if there is one, and passes it to Round.Commit. TakeClaims returns the claims to
	// make after the given pushes. Both take only the work of that Runner, which calls neither until it is told of work.
	WritePushes func(r *Round)
	TakeClaims  func(r *Runner, pushed []store.PushSegment) []*Claim
	// Drained reports whether a group has no messages beyond its lease on a partition.
	Drained func(partition uuid.UUID, group string) bool
	Calls   *dbcall.Recorder
	Meter   metric.Meter
}

// Runner runs the rounds of a broker, or those of its slow queues. It is safe for concurrent use, and holds no goroutine while there is no work.
type Runner struct {
	Deps
	// concurrency limits the rounds that run at once, not counting slow ones. As many may run beside them.
	concurrency int
	metrics     *metrics
	acks        ackQueue
	load        load
	slow        *slowQueues

	mu            sync.Mutex // protects the fields below; no other lock is taken under it
	running       int        // rounds that count against concurrency
	forming       bool       // one of them has not taken its work yet
	due           bool       // there may be work
	full          bool       // its pushes are enough for a round of their own
	beside        int        // rounds without pushes that run beside the others
	besideForming bool
}

// New builds a Runner for some concurrent rounds, or with 0 for as many as there are processors.
func New(concurrency int, deps Deps) *Runner {
	concurrency, slow := cmp.Or(concurrency, runtime.GOMAXPROCS(0)), newSlowQueues()
	m := newMetrics(deps.Meter, slow)
	slow.runner = &Runner{Deps: deps, concurrency: concurrency, metrics: m, slow: slow}
	return &Runner{Deps: deps, concurrency: concurrency, metrics: m, slow: slow}
}

// Start announces work for the next round. It does not block.
func (r *Runner) Start() { r.start(false) }

// start is Start. With full, the round need not wait for the running one.
func (r *Runner) start(full bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.due, r.full = true, r.full || full
	if r.begin() {
		go r.run()
	}
}

// StartBeside is Start for acks or claims that are enough for a round of their own. That takes no pushes, which would
// wait for them.
func (r *Runner) StartBeside() {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.besideForming:
	case r.beside < r.concurrency:
		r.beside++
		r.besideForming = true
		go r.runBeside()
	default:
		if r.due = true; r.begin() {
			go r.run()
		}
	}
}

// begin counts a further round if one is due. The caller holds r.mu.
func (r *Runner) begin() bool {
	if !r.due || r.forming || r.running > 0 && (!r.full || r.running >= r.concurrency) {
		return false
	}
	r.running++
	r.forming = true
	return true
}

// end stops counting a round, and reports whether the caller must run the next one.
func (r *Runner) end() (next bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running--
	return r.begin()
}

// run runs rounds for as long as the next one is due at once, which saves growing a new stack for each.
func (r *Runner) run() {
	for next := true; next; {
		r.mu.Lock()
		full := r.full
		r.mu.Unlock()
		if !full {
			r.gather()
		}
		release := r.acquire()
		r.mu.Lock()
		r.forming, r.due, r.full = false, false, false
		r.mu.Unlock()

		round := &Round{runner: r, pushes: r.load.take()}
		slow := time.AfterFunc(slowRound, round.Detach)
		if r.WritePushes(round); !round.committed {
			_, _ = round.Commit(context.Background(), nil, &dbcall.SpanSet{}) // the acks and claims get the error
		}
		slow.Stop()
		release()
		next = round.detached.CompareAndSwap(false, true) && r.end()
	}
}

func (r *Runner) runBeside() {
	defer r.acquire()()
	r.mu.Lock()
	r.besideForming = false
	r.mu.Unlock()
	round := &Round{runner: r}
	round.detached.Store(true)
	_, _ = round.Commit(context.Background(), nil, &dbcall.SpanSet{})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.beside--
}

// acquire waits for a slot, so that a round includes what arrives meanwhile. Requests that wait too long withdraw themselves.
func (r *Runner) acquire() (release func()) {
	for {
		if release, err := r.Admission.AcquireShared(context.Background(), limits.ClassRound); err == nil {
			return release
		}
	}
}

const (
	// loadLifetime is how long the size of the last rounds says something about the load.
	loadLifetime = 100 * time.Millisecond
	// busyPushes is the average size of a round from which the Runner is busy. Producers alternate between two rounds, so
	// twice as many push at once. Below it, a delay saves little processor time.
	busyPushes = 6
	// gatherRounds limits the wait for more pushes, in durations of the last round.
	gatherRounds = 4
	// busyGather limits it too. It is the latency that a busy broker adds for fuller rounds.
	busyGather = 10 * time.Millisecond
	// quietGather limits it unless the Runner is busy. A producer nearby that sends one message after the other needs less.
	quietGather = time.Millisecond
	// slowGather limits it for slow queues, whose every write makes the later ones more expensive.
	slowGather = 40 * time.Millisecond
	// busyClaims and slowClaims are the values of ClaimInterval.
	busyClaims = 20 * time.Millisecond
	slowClaims = 50 * time.Millisecond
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

// ClaimInterval returns the time between the claims of a group whose batches are not full, or 0. It is the latency that the
// group pays for fewer and fuller claims.
func (r *Runner) ClaimInterval() time.Duration {
	switch {
	case r.isSlow():
		return slowClaims
	case r.busy():
		return busyClaims
	}
	return 0
}

// busy reports whether the database is the bottleneck, so that larger calls are worth a delay.
func (r *Runner) busy() bool {
	l := &r.load
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.average >= busyPushes && time.Since(l.ended) <= loadLifetime
}

// gather waits for the producers that the last round has answered. They send their next pushes together, and would
// otherwise alternate with the others in rounds of half the size. A single producer has nobody to wait for.
func (r *Runner) gather() {
	l, gathered, limit := &r.load, make(chan struct{}), busyGather
	if r.isSlow() {
		limit = slowGather
	} else if !r.busy() {
		limit = quietGather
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
