package spool

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/dedup"
	"github.com/queenmq/queen/pkg/envelope"
	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/features/spool/disk"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
)

// Config holds the settings of a Spool.
type Config struct {
	Broker       string        // QUEEN_SERVER_ID
	Dir          string        // FILE_BUFFER_DIR
	MaxBytes     int64         // FILE_BUFFER_MAX_BYTES
	Interval     time.Duration // FILE_BUFFER_FLUSH_MS: the pause of a drain that is idle or has failed
	Partitions   int           // FILE_BUFFER_MAX_BATCH: the most partitions in one round
	FileMessages int           // FILE_BUFFER_EVENTS_PER_FILE
}

// Deps are the dependencies of a Spool.
type Deps struct {
	Store     *store.Store
	Finder    produce.Finder
	Settings  *queues.Settings
	Keys      *envelope.Keyring // may be nil
	Packer    *segment.Packer
	Reader    *segment.Reader
	Dedup     *dedup.Cache // nil makes the database check the whole window
	Announcer produce.Announcer
	Counters  *collector.Counters
	// Suspensions must not start before Open.
	Suspensions *limits.Suspensions
	// Large is the memory for messages that exceed the size of a round.
	Large *limits.Budget
	// Admit waits until a round may use the database.
	Admit func(ctx context.Context) (release func(), err error)
	// MissingKeys returns an error while the stored data needs encryption keys that this broker lacks.
	MissingKeys func() error
	// Held reports whether push maintenance is on.
	Held   func() bool
	Meter  metric.Meter
	Logger *slog.Logger
}

// Spool is safe for concurrent use. Away and Stats also work on a nil Spool.
type Spool struct {
	Deps
	cfg     Config
	metrics *metrics
	log     atomic.Pointer[disk.Log] // set by Open
	period  atomic.Pointer[period]   // replaced under mu
	// testFence is revoked again and again as a test write. No push uses it.
	testFence int64

	unwritten  atomic.Int64 // messages that could not be written
	keyMissing atomic.Bool
	writeLog   rate.Sometimes

	// writing is held shared from the check of a push's tenant until its messages are on disk. It protects
	// stopped, and is taken before mu.
	writing sync.RWMutex
	stopped bool          // the last report has counted the messages
	changed chan struct{} // receives when the suspended tenants have changed

	stateMu  sync.Mutex // protects the three fields below, except state.ID, which only Open sets
	state    disk.State
	saved    *limits.Suspended // the set with which state was written; nil if state has changed since
	stateLog rate.Sometimes

	mu       sync.Mutex // protects the fields below
	arrivals list.List  // of *arrival: the pushes that may still go to disk, oldest first
	direct   int        // pushes that are in the fuser
	// credit is how many messages may still be spooled behind others during the current round.
	credit    int
	stalled   bool          // the last round failed, so pushes do not wait for the drain
	progress  chan struct{} // closed and replaced when credit or stalled change
	roundFrom time.Time     // when the running round began; zero if none runs
}

// New builds a Spool. It does not touch the folder yet.
func New(cfg Config, deps Deps) (*Spool, error) {
	s := &Spool{
		Deps: deps, cfg: cfg, testFence: produce.NewFence(), progress: make(chan struct{}), changed: make(chan struct{}, 1),
		writeLog: rate.Sometimes{Interval: logInterval}, stateLog: rate.Sometimes{Interval: logInterval},
	}
	s.period.Store(newPeriod())
	var err error
	if s.metrics, err = newMetrics(deps.Meter); err != nil {
		return nil, fmt.Errorf("create spool metrics: %w", err)
	}
	return s, nil
}

// logInterval is the least time between two log lines about a lasting problem.
const logInterval = 10 * time.Second

// Open locks the folder and reads what an earlier process has left in it.
func (s *Spool) Open(ctx context.Context) error {
	log, err := disk.Open(disk.Config{
		Dir: s.cfg.Dir, MaxBytes: s.cfg.MaxBytes, FileMessages: s.cfg.FileMessages, Key: s.Keys.Current(), Keys: s.Keys,
		Suspended: func(tenant uuid.UUID) bool { return s.Suspensions.Current().Tenants[tenant] },
	})
	if err == nil {
		if err = s.restore(ctx, log); err != nil {
			err = errors.Join(err, log.Close())
		}
	}
	if err != nil {
		return fmt.Errorf("FILE_BUFFER_DIR %s cannot be used: %w", s.cfg.Dir, err)
	}
	s.log.Store(log)
	if s.Keys.Current() != nil {
		s.markKeyed(ctx, true)
	} else if s.LostKey() {
		s.Logger.WarnContext(ctx, "the spool was last used with an encryption key, so without one this broker needs the database to start",
			slog.String(logging.KeyVariable, "QUEEN_ENCRYPTION_KEY"))
	}
	if log.Stats().Pending > 0 {
		s.Logger.InfoContext(ctx, "the spool holds messages from an earlier run", s.content()...)
	}
	return nil
}

// Close reports the messages that stay in the folder, and unlocks it.
func (s *Spool) Close(ctx context.Context) error {
	log := s.log.Load()
	if log.Stats().Pending > 0 {
		s.Logger.WarnContext(ctx, "the spool is not empty: its messages are delivered when a broker starts on this folder", s.content()...)
	}
	return log.Close()
}

func (s *Spool) content() []any {
	stats := s.Stats()
	return []any{slog.String(logging.KeyPath, s.cfg.Dir), slog.Int64(logging.KeyCount, stats.Pending), slog.Int64(logging.KeyBytes, stats.Bytes)}
}

// Run drains the spool and watches the database until ctx ends.
func (s *Spool) Run(ctx context.Context) error {
	if s.LostKey() && s.MissingKeys() == nil { // the key was removed on purpose
		s.markKeyed(ctx, false)
	}
	var watching sync.WaitGroup
	watching.Go(func() { s.watch(ctx) })
	newDrain(s).run(ctx)
	watching.Wait()
	return nil
}

// Flush waits until Run has drained all but the suspended tenants, for as long as it can make progress. It
// leaves some of the time of ctx to the components that stop afterwards.
func (s *Spool) Flush(ctx context.Context) error {
	if until, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, until.Add(-min(3*time.Second, time.Until(until)/4)))
		defer cancel()
	}
	const poll = 10 * time.Millisecond
	for s.log.Load().Pending() > 0 && !s.Held() && !s.keyMissing.Load() {
		if s.Away() && !s.test(ctx) || !lifecycle.Sleep(ctx, poll) {
			break
		}
	}
	return nil
}

// Stats describes a spool.
type Stats struct {
	disk.Stats
	MaxBytes   int64
	Unwritten  int64 // messages that could not be written since the process started
	KeyMissing bool  // the drain waits for an encryption key
}

// Stats returns the current statistics.
func (s *Spool) Stats() Stats {
	if s == nil || s.log.Load() == nil {
		return Stats{}
	}
	return Stats{Stats: s.log.Load().Stats(), MaxBytes: s.cfg.MaxBytes, Unwritten: s.unwritten.Load(), KeyMissing: s.keyMissing.Load()}
}
