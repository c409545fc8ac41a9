// Package watch polls the database and exports the gauges that alerts use: the health of
// PostgreSQL, queue backlogs and consumer group lag.
//
// Every replica polls and exports the same values, so alerts do not depend on the leader; aggregate
// them with max. A gauge disappears if no poll has succeeded for several minutes. Polling the group
// lag reads all partitions, so it is limited to a twentieth of the time.
package watch

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/meters"
)

const (
	// Every is the interval between polls.
	Every = 10 * time.Second
	// LagEvery is the interval between polls of the group lag.
	LagEvery = 30 * time.Second
	// sleepAfterLag is the minimum delay after a lag poll, as a multiple of its duration.
	sleepAfterLag = 20
	// Stale is how long a sample is exported.
	Stale = 5 * time.Minute
	// groupsPerQueue multiplied by maxQueues is the number of groups that get their own
	// series.
	groupsPerQueue = 2
)

// Other is the label under which the groups without their own series are summed.
const Other = "other"

// Store is Database, or the fake of a test.
type Store interface {
	DatabaseHealth(ctx context.Context) (DatabaseHealth, error)
	QueueBacklogs(ctx context.Context, maxQueues int) ([]QueueBacklog, error)
	GroupLags(ctx context.Context, maxQueues int) ([]GroupLag, error)
	RetentionSwitchedOff(ctx context.Context) (queues int64, err error)
}

// Deps are the dependencies of a Watch.
type Deps struct {
	Store Store
	Log   *slog.Logger
	Meter metric.Meter
}

// Watch polls the database.
type Watch struct {
	maxQueues  int
	db         Store
	log        *slog.Logger
	horizon    horizonClock
	nextLag    time.Time
	roleNotice sync.Once // logs once that the role lacks pg_monitor

	// Polls write these fields, and scrapes read them.
	up       atomic.Bool
	health   sample[DatabaseHealth]
	backlogs sample[[]QueueBacklog]
	lags     sample[[]GroupLag]
	off      sample[int64] // queues whose retention is switched off
}

// sample is the result of the last successful poll.
type sample[T any] struct {
	mu    sync.Mutex // protects the fields below
	value T
	at    time.Time // zero before the first success
}

func (s *sample[T]) set(value T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.value, s.at = value, time.Now()
}

// export calls observe at each scrape, unless the sample is missing or stale.
func (s *sample[T]) export(g *meters.Group, observe func(meters.Observer, T)) {
	g.Observe(func(_ context.Context, o meters.Observer) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.at.IsZero() && time.Since(s.at) < Stale {
			observe(o, s.value)
		}
	})
}

// New returns a Watch and registers its gauges. At most maxQueues queues get their own series.
func New(maxQueues int, deps Deps) *Watch {
	w := &Watch{maxQueues: maxQueues, db: deps.Store, log: deps.Log}
	w.register(deps.Meter)
	return w
}

// Run polls until ctx ends. Errors do not stop it.
func (w *Watch) Run(ctx context.Context) error {
	return lifecycle.Loop{Name: "watch", Interval: Every, RunOnce: w.Poll, Log: w.log}.Run(ctx)
}

// Poll polls once. It includes the group lag only when that is due.
func (w *Watch) Poll(ctx context.Context) error {
	return errors.Join(w.pollHealth(ctx), w.pollQueues(ctx), w.pollGroups(ctx))
}

func (w *Watch) pollHealth(ctx context.Context) error {
	h, err := w.db.DatabaseHealth(ctx)
	w.up.Store(err == nil)
	if err != nil {
		return err
	}
	if h.OldestSnapshot >= 0 && h.NextTransaction >= 0 {
		h.OldestSnapshot = max(h.OldestSnapshot, w.horizon.age(&h, time.Now()).Seconds())
	}
	w.health.set(h)
	if h.WALBytes == nil {
		w.roleNotice.Do(func() {
			w.log.InfoContext(ctx, "the database role is not a member of pg_monitor, or the server withholds statistics: "+
				"the size of the write-ahead log is not exported, and the metrics may omit sessions of other roles")
		})
	}
	return nil
}

func (w *Watch) pollQueues(ctx context.Context) error {
	all, err := w.db.QueueBacklogs(ctx, w.maxQueues)
	if err != nil {
		return err
	}
	w.backlogs.set(all)
	off, err := w.db.RetentionSwitchedOff(ctx)
	if err == nil {
		w.off.set(off)
	}
	return err
}

func (w *Watch) pollGroups(ctx context.Context) error {
	began := time.Now()
	if began.Before(w.nextLag) {
		return nil
	}
	all, err := w.db.GroupLags(ctx, w.maxQueues)
	w.nextLag = began.Add(max(LagEvery, (1+sleepAfterLag)*time.Since(began)))
	if err != nil {
		return err
	}
	w.lags.set(bounded(all, groupsPerQueue*w.maxQueues))
	return nil
}

// bounded keeps the groups with the most halted partitions, so that an alert can name them, and then
// those with the largest lag. It sums the rest of each queue under Other.
func bounded(all []GroupLag, most int) []GroupLag {
	slices.SortFunc(all, func(a, b GroupLag) int {
		return cmp.Or(cmp.Compare(b.Halted, a.Halted), cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Group, b.Group))
	})
	kept := make([]GroupLag, 0, min(len(all), most))
	others := map[string]int{} // the position in kept of each queue's sum
	for n, g := range all {
		if n >= most {
			g.Group = Other
		}
		if g.Group == Other { // a group that is really named "other" is merged with the sum
			if i, ok := others[g.Queue]; ok {
				kept[i] = kept[i].Plus(g)
				continue
			}
			others[g.Queue] = len(kept)
		}
		kept = append(kept, g)
	}
	return kept
}

// maxReadings bounds a horizonClock at a day of polls. While it is full, a horizon that moves is
// reported as younger than it is.
const maxReadings = int(24 * time.Hour / Every)

// horizonClock measures in time how far replication slots and standbys hold vacuum back. PostgreSQL
// tells that only in transactions, so the clock remembers when it saw which transaction id.
type horizonClock struct{ readings []reading }

// reading says that all transactions below next had begun at a time.
type reading struct {
	next int64
	at   time.Time
}

// age records a poll, and returns the least time since the oldest transaction that is still held began.
func (c *horizonClock) age(h *DatabaseHealth, now time.Time) time.Duration {
	oldest := h.NextTransaction
	for _, transactions := range h.Horizons {
		oldest = min(oldest, h.NextTransaction-transactions)
	}
	// Ids above the next one were those of another database.
	c.readings = slices.DeleteFunc(c.readings, func(r reading) bool { return r.next <= oldest || r.next > h.NextTransaction })
	if len(c.readings) < maxReadings {
		c.readings = append(c.readings, reading{h.NextTransaction, now})
	}
	return now.Sub(c.readings[0].at)
}
