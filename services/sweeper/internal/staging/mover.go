package staging

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

const (
	// BatchRows bounds one move, and one promotion of delayed rows.
	BatchRows = 5000
	// BatchBytes bounds their size. The row that reaches it is the last.
	BatchBytes = 4 << 20
	// logInterval is the minimum time between log lines of one kind.
	logInterval = 30 * time.Second
)

// Config holds the variables of the loop.
type Config struct {
	// DedupCacheMB bounds the cache of dedup windows, in MiB. Only partitions that are sent messages
	// with transaction ids use it.
	DedupCacheMB int `envconfig:"QUEEN_SWEEPER_DEDUP_CACHE_MB" default:"64" between:"1,1_048_576"`
}

// Deps are the dependencies of a Mover.
type Deps struct {
	DB     *pgdb.DB
	Packer *segment.Packer
	Keys   *envelope.Keyring // those that the sessions of DB declare; may be nil
	// FireDue stages the messages of some due schedules and returns their number, and that of the
	// schedules that it postponed.
	FireDue func(ctx context.Context) (fired, postponed int, err error)
	// Announce is called for each partition after its messages are committed. It must not block.
	Announce func(tenant uuid.UUID, queue, partition string, count int)
	Log      *slog.Logger
	Meter    metric.Meter
	Phases   *phases.Recorder
	// Counters gets the stored messages for the push rates of their queues. It may be nil.
	Counters *collector.Counters
}

// Mover runs the staging loop of one process. Any number of processes may do so. It is not safe for
// concurrent use.
type Mover struct {
	Deps
	db         Database
	poll       time.Duration // busyPoll, except in tests
	limit      StagedLimit
	watermarks *dedup.Cache
	metrics    *metrics
	shards     shards

	backlog   bool      // the last move left rows behind
	short     int       // passes left of shortReads
	lastSent  time.Time // when a probe last found rows that could be moved
	schedules backoff   // of due schedules that were not fired
	promotion backoff   // of due rows that were not promoted

	mu                        sync.Mutex       // protects the fields below, which concurrent moves share
	windows                   map[queueKey]int // the dedup windows for which marks was last used
	failureLog, deadLetterLog logging.Quiet
}

// New returns a Mover. It does not connect to the database.
func New(cfg Config, deps Deps) (*Mover, error) {
	m := &Mover{
		Deps: deps, db: Database{deps.DB}, poll: busyPoll, metrics: newMetrics(deps.Meter), limit: StagedLimit{Rows: BatchRows, Bytes: BatchBytes}, windows: map[queueKey]int{},
		failureLog: logging.Quiet{Every: logInterval}, deadLetterLog: logging.Quiet{Every: logInterval},
	}
	m.shards.next = int16(rand.IntN(sharding.Count))
	var err error
	m.watermarks, err = dedup.New(dedup.Config{Bytes: int64(cfg.DedupCacheMB) << 20}, dedup.Deps{Store: store.New(deps.DB), Meter: deps.Meter, Logger: deps.Log})
	return m, err
}

// Reset drops the cached dedup windows. It is safe for concurrent use.
func (m *Mover) Reset() { m.watermarks.Reset() }

// Report counts the work of one or more passes.
type Report struct {
	Scheduled int // messages that schedules have staged
	Promoted  int // delayed rows that became ready, and discarded rows of deleted queues

	Moved, Duplicates, DeadLettered int
	Postponed                       int // partitions, or whole queues, that are postponed after the last pass
}

// settled returns the number of rows that have left the staging table.
func (r *Report) settled() int { return r.Moved + r.Duplicates + r.DeadLettered }

func (m *Mover) mayLog(q *logging.Quiet) (left int, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return q.Speak()
}

// failed counts a failure and logs it, at most once per logInterval.
func (m *Mover) failed(ctx context.Context, err error, attrs ...slog.Attr) {
	if ctx.Err() != nil {
		return
	}
	m.metrics.failures.Add(ctx, 1)
	if left, ok := m.mayLog(&m.failureLog); ok {
		m.Log.LogAttrs(ctx, slog.LevelWarn, "work on staged messages failed and will be tried again",
			append(attrs, slog.Int(logging.KeyNotLogged, left), logging.Err(err))...)
	}
}

type metrics struct {
	moved, duplicates, deadLettered meters.Counter // the ways in which a row leaves the staging table
	probes, failures                meters.Counter
	lateness                        meters.Histogram[float64]
	postponed                       atomic.Int64
}

func newMetrics(meter metric.Meter) *metrics {
	messages := meters.NewCounter(meter, "queen.staging.messages", "", "Messages that left the staging table, by result: moved, duplicate, dead_lettered.")
	m := &metrics{
		moved:        messages.With("result", "moved").FromZero(),
		duplicates:   messages.With("result", "duplicate").FromZero(),
		deadLettered: messages.With("result", "dead_lettered").FromZero(),
		probes:       meters.NewCounter(meter, "queen.staging.probes", "", "Probes for staged messages and due schedules.").FromZero(),
		failures:     meters.NewCounter(meter, "queen.staging.failures", "", "Failures of the staging loop after which the work is tried again.").FromZero(),
		lateness: meters.NewSeconds(meter, "queen.staging.lateness", "Time from the call of queen.send, or from a due time, until the message was in the log.",
			0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 1.5, 2.5, 5, 10, 30, 60, 300, 900, 3600),
	}
	meters.Gauge(meter, "queen.staging.held_partitions", "",
		"Partitions whose staged messages this sweeper has put off: locked, failing, without a key, or moved by another sweeper.", m.postponed.Load)
	return m
}
