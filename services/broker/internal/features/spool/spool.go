package spool

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/features/spool/disk"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// Spool is safe for concurrent use. Away and Stats also work on a nil Spool.
type Spool struct {
	*core.Core
	cfg     config.Spool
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

// Build returns the Spool, or nil if the broker has none. It does not touch the folder yet. Open must precede
// the start of c.Suspensions.
func Build(c *core.Core) (s *Spool) {
	meter := c.Meter("spool")
	if c.Config.Spool.On() {
		s = &Spool{
			Core: c, cfg: c.Config.Spool, metrics: newMetrics(meter), testFence: produce.NewFence(),
			progress: make(chan struct{}), changed: make(chan struct{}, 1),
			writeLog: rate.Sometimes{Interval: logInterval}, stateLog: rate.Sometimes{Interval: logInterval},
		}
		s.period.Store(newPeriod())
	}
	observe(meter, s)
	return s
}

// logInterval is the least time between two log lines about a lasting problem.
const logInterval = 10 * time.Second

// Open locks the folder and reads what an earlier process has left in it.
func (s *Spool) Open(ctx context.Context) error {
	log, err := disk.Open(disk.Config{
		Dir: s.cfg.Dir, MaxBytes: s.cfg.MaxBytes, FileMessages: s.cfg.EventsPerFile, Key: s.Keys.Current(), Keys: s.Keys,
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
	if s.KeyWatch.Keyless() {
		s.markKeyed(ctx, true)
	} else if s.LostKey() && s.KeyWatch.Err() == nil { // the key was removed on purpose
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
	for s.log.Load().Pending() > 0 && !s.Modes.PushMaintenance() && !s.keyMissing.Load() {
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

// metrics counts drained messages by their result.
type metrics struct {
	stored, duplicate, rejected, erased *telemetry.Counter
}

func newMetrics(meter metric.Meter) *metrics {
	drained := meters.NewAtomic(meter, "queen.file_buffer_drained", "Messages that have left the disk spool, by result: stored, duplicate, rejected or erased.")
	return &metrics{
		stored: drained.With("result", "stored"), duplicate: drained.With("result", "duplicate"),
		rejected: drained.With("result", "rejected"), erased: drained.With("result", "erased"),
	}
}

// observe exports the gauges of a spool. They are all 0 if s is nil.
func observe(meter metric.Meter, s *Spool) {
	g := meters.NewGroup(meter)
	pending := g.Int("queen.file_buffer_pending", "", "Messages in the disk spool.")
	suspended := g.Int("queen.file_buffer_suspended", "", "Messages in the disk spool that are set aside for suspended tenants.")
	suspendedSize := g.Int("queen.file_buffer_suspended_bytes", "", "Size of the files that the disk spool has set aside for suspended tenants.")
	unwritten := g.Int("queen.file_buffer_failed", "", "Messages that could not be written to the disk spool since the broker started.")
	size := g.Int("queen.file_buffer_bytes", "", "Size of the files of the disk spool.")
	limit := g.Int("queen.file_buffer_max_bytes", "", "FILE_BUFFER_MAX_BYTES, or 0 without a disk spool.")
	failedFiles := g.Int("queen.file_buffer_failed_files", "", "Files in the folder failed of the disk spool.")
	oldest := g.Int("queen.file_buffer_oldest_age_seconds", "", "Age of the oldest message in the disk spool.")
	keyMissing := g.Int("queen.file_buffer_key_missing", "", "1 while the disk spool waits for an encryption key.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		stats := s.Stats()
		var age time.Duration
		if !stats.Oldest.IsZero() {
			age = max(time.Since(stats.Oldest), 0)
		}
		o.Int(pending, stats.Pending)
		o.Int(suspended, stats.Suspended)
		o.Int(suspendedSize, stats.SuspendedBytes)
		o.Int(unwritten, stats.Unwritten)
		o.Int(size, stats.Bytes)
		o.Int(limit, stats.MaxBytes)
		o.Int(failedFiles, int64(stats.FailedFiles))
		o.Int(oldest, int64(age.Seconds()))
		o.Int(keyMissing, meters.Bit(stats.KeyMissing))
	})
}

// assumedVersion is the version of no set in a database, so the first read replaces the set from the folder.
const assumedVersion = "assumed"

var errOtherCell = errors.New("the spool holds messages for another cell")

// restore reads the folder's state, so that a broker that starts during an outage rejects the suspended tenants.
func (s *Spool) restore(ctx context.Context, log *disk.Log) (err error) {
	if s.state, err = log.ReadState(); err != nil {
		return err
	}
	s.Suspensions.Assume(limits.NewSuspended(assumedVersion, s.state.Suspended))
	s.Suspensions.OnChange(func(_, _ *limits.Suspended) {
		s.save(ctx)
		wakeup.Send(s.changed)
	})
	return nil
}

// save writes the folder's state if it has changed, and returns the version of the suspensions on disk. It only logs a
// failure, because a broker must run on a full disk in order to drain it.
func (s *Spool) save(ctx context.Context) string {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	set := s.Suspensions.Current()
	if s.saved == set {
		return set.Version
	}
	s.state.Suspended = slices.Collect(maps.Keys(set.Tenants))
	if err := s.log.Load().WriteState(s.state); err != nil {
		s.stateLog.Do(func() { s.Logger.WarnContext(ctx, "spool: cannot record the suspended tenants", logging.Err(err)) })
		return assumedVersion
	}
	s.saved = set
	return set.Version
}

// HasCell reports whether a broker has ever reached a database with this folder.
func (s *Spool) HasCell() bool {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	return s.state.Installation != uuid.Nil
}

// checkCell makes the folder belong to the database, or returns errOtherCell. Another installation id alone is no
// obstacle, because a new database may have replaced a lost one.
func (s *Spool) checkCell(ctx context.Context) error {
	id, split, err := s.database().SpoolCell(ctx)
	if err != nil {
		return err
	}
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	was := s.state.Installation
	if id == was || id == uuid.Nil {
		return nil
	}
	if was != uuid.Nil && s.Stats().Pending > 0 {
		if split {
			return fmt.Errorf("%w: FILE_BUFFER_DIR %s belongs to the installation %s, and the database is %s; "+
				"start a broker of that cell on the folder, or delete its %s to store the messages here", errOtherCell, s.cfg.Dir, was, id, disk.StateName)
		}
		s.Logger.WarnContext(ctx, "spool: the folder was written for another database, and is drained into this one", s.content()...)
	}
	s.state.Installation, s.saved = id, nil
	return nil
}
