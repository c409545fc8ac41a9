package timers

import (
	"hash/maphash"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/worker/giveway"
	"github.com/queenmq/queen/services/sweeper/internal/kv"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

const (
	// errorLogInterval is the minimum time between log lines for one kind of failure.
	errorLogInterval = 30 * time.Second
	// summaryEvery is the minimum time between summary log lines.
	summaryEvery = time.Minute
)

// Deps are the dependencies of a Sweeper.
type Deps struct {
	DB     *pgdb.DB
	Packer *segment.Packer
	Keys   *envelope.Keyring // those that the sessions of DB declare; may be nil
	Hints  *Hints
	// Announce is called for each partition after its messages are committed. It must not block and
	// must be safe for concurrent use.
	Announce func(tenant uuid.UUID, queue, partition string, count int)
	Log      *slog.Logger
	Meter    metric.Meter
	Tracers  trace.TracerProvider // nil disables tracing
	// Counters gets the stored messages for the push rates of their queues. It may be nil.
	Counters *collector.Counters
}

// Sweeper runs the pass of one process. Any number of processes may do so.
type Sweeper struct {
	cfg       Config
	db        *admission
	announce  func(tenant uuid.UUID, queue, partition string, count int)
	counters  *collector.Counters
	builder   *batchBuilder
	log       *slog.Logger
	metrics   *metrics
	tracer    trace.Tracer
	keys      *kv.Maintenance
	others    *giveway.Way // detects other active sessions
	switches  *switches
	hints     *Hints
	totals    totals
	perTenant int // timersPerTenant, except in tests

	interrupted atomic.Bool // by an outage; nothing is claimed or fired until resume has run

	// Only the loop's goroutine uses these fields.
	first       int   // shard at which this pass begins
	avgPayload  int64 // payload bytes per timer in the last claim
	pressure    pressure
	lateTracker lateTracker
	summary     summary

	logMu     sync.Mutex // protects logLimits and its values
	logLimits map[string]*logging.Quiet
}

// New returns a Sweeper. It does not connect to the database.
func New(cfg Config, deps Deps) (*Sweeper, error) {
	return newSweeper(cfg, deps, Database{deps.DB}, kv.Database{DB: deps.DB})
}

func newSweeper(cfg Config, deps Deps, db database, keys kv.Store) (*Sweeper, error) {
	reader, err := segment.NewReader(PayloadMax)
	if err != nil {
		return nil, err
	}
	if deps.Tracers == nil {
		deps.Tracers = noop.NewTracerProvider()
	}
	s := &Sweeper{
		cfg: cfg, db: newAdmission(db, keys, cfg.Parallelism), announce: deps.Announce, counters: deps.Counters, log: deps.Log, metrics: newMetrics(deps.Meter),
		builder: &batchBuilder{
			packer: deps.Packer, reader: reader, keys: deps.Keys,
			limit: cfg.MaxFireBytes, timeout: min(PackTimeout, cfg.Lease/4), seed: maphash.MakeSeed(),
		},
		tracer:    deps.Tracers.Tracer("github.com/queenmq/queen/services/sweeper/internal/timers"),
		perTenant: timersPerTenant, hints: deps.Hints, first: rand.IntN(sharding.Count), logLimits: map[string]*logging.Quiet{},
	}
	s.others = giveway.New(yieldConfig, s.db.OthersAtWork)
	s.switches = &switches{
		read: s.db.FireEnabled, onChange: s.fireSwitched, log: deps.Log, errors: logging.Quiet{Every: errorLogInterval}, kick: deps.Hints.kick,
	}
	s.keys = kv.New(cfg.Config, kv.Idle{After: cfg.IdleAfterPasses, Max: cfg.IdleMaxSleep},
		kv.Deps{Store: s.db, Log: deps.Log, Meter: deps.Meter, Tracer: s.tracer, Phases: s.metrics.phases})
	return s, nil
}

// Phases returns the recorder of the metrics that all phases of a sweeper share.
func (s *Sweeper) Phases() *phases.Recorder { return s.metrics.phases }

// fireSwitched updates the gauge, and wakes the loop when firing is enabled again.
func (s *Sweeper) fireSwitched(fire bool) {
	s.metrics.off.Store(!fire)
	if fire {
		s.hints.wakeup.now()
	}
}

// Report describes the work of one or more passes.
type Report struct {
	Began   time.Time
	Elapsed time.Duration

	// These fields come from the first probe.
	Due       int
	DueCapped bool          // the count reached dueCap
	Late      time.Duration // lateness of the oldest due timer

	FireOff bool // an operator has disabled firing
	// These fields count timers, and the segments built from them.
	Claimed, Fired, Stale, Failed, DeadLettered int
	Segments                                    int

	// These fields describe the prune and the expired keys that remain.
	Pruned         int
	Unpruned       int
	UnprunedCapped bool
	ExpiryLag      time.Duration
	// Tenants is the number of tenants with keys or timers. Sampled is set if their usage was
	// estimated.
	Tenants int
	Sampled bool
}

// add adds the counts of a drain.
func (r *Report) add(d Report) {
	r.Claimed += d.Claimed
	r.Fired += d.Fired
	r.Stale += d.Stale
	r.Failed += d.Failed
	r.DeadLettered += d.DeadLettered
	r.Segments += d.Segments
}
