package round

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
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
	AckWhole(ctx context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error)
}

// Deps holds the dependencies of a Runner.
type Deps struct {
	Store     Store
	Admission *limits.Admission
	// Drained reports whether a group has no messages beyond its lease on a partition. It may be nil.
	Drained func(partition uuid.UUID, group string) bool
	Calls   *dbcall.Recorder
	Meter   metric.Meter
}

// Runner runs the rounds of a broker. It is safe for concurrent use, and holds no goroutine while there is no work.
type Runner struct {
	Deps
	// WritePushes takes the next bundle, if there is one, and passes it to Round.Commit. TakeClaims returns the claims to
	// make after the given pushes. Their owners set both before the Runner is used, and call Start when they have work.
	WritePushes func(r *Round)
	TakeClaims  func(pushed []store.PushSegment) []*Claim

	cfg *config.Config
	// concurrency limits the rounds that run at once, not counting slow ones. As many may run beside them.
	concurrency int
	metrics     *metrics
	acks        ackQueue
	load        load

	mu            sync.Mutex // protects the fields below; no other lock is taken under it
	running       int        // rounds that count against Config.Concurrency
	forming       bool       // one of them has not taken its work yet
	due           bool       // there may be work
	full          bool       // its pushes are enough for a round of their own
	beside        int        // rounds without pushes that run beside the others
	besideForming bool
}

// New builds a Runner.
func New(cfg *config.Config, deps Deps) *Runner {
	return &Runner{
		Deps: deps, cfg: cfg, concurrency: cmp.Or(cfg.Fusion.MaxInflight, runtime.GOMAXPROCS(0)), metrics: newMetrics(deps.Meter),
		WritePushes: func(*Round) {}, TakeClaims: func([]store.PushSegment) []*Claim { return nil },
	}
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
