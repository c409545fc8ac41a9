package collector

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// flushTimeout limits one flush cycle, and lastTimeout the final one. The final one is short so
	// that a dead database does not use up the roughly two seconds that are left for the last
	// components to stop.
	flushTimeout = 20 * time.Second
	lastTimeout  = 1500 * time.Millisecond
	// foldRows is the number of partition events that one statement folds, and foldRounds the
	// maximum number of statements per cycle. The next cycle of any replica handles the rest.
	foldRows   = 5000
	foldRounds = 20
	// failureLogInterval is the minimum time between two log lines about failures.
	failureLogInterval = 30 * time.Second
)

// Store is the part of the store that a Collector needs.
type Store interface {
	FlushMetrics(ctx context.Context, f *store.MetricsFlush) (queues int, err error)
	FoldPartitionEvents(ctx context.Context, rows int) (taken int, err error)
}

// Deps are the dependencies of a Collector.
type Deps struct {
	Store   Store
	Replica store.Replica
	Pool    func() pgdb.Stat
	// Counters is nil in a process that serves no queues.
	Counters *Counters
	// Forwarding is nil in a process that is not a broker.
	Forwarding func() ForwardingTotals
	Meter      metric.Meter
	Log        *slog.Logger
}

// Collector periodically writes a process's counters to the database. Run it as a lifecycle
// component.
type Collector struct {
	Deps
	interval time.Duration
	process  *process
	metrics  *instruments
	failing  rate.Sometimes
	// pending was taken from the counters and may not be stored yet.
	pending *store.MetricsFlush
	// lastTotals is the result of Forwarding at the previous sample.
	lastTotals ForwardingTotals
}

// New builds a Collector. It fails only when an instrument cannot be created.
func New(cfg Config, deps Deps) (*Collector, error) {
	var err error
	if deps.Counters == nil {
		deps.Counters = NewCounters(0)
	} else {
		err = observeTotals(deps.Meter, deps.Counters)
	}
	m, err2 := newInstruments(deps.Meter, deps.Counters)
	if err := errors.Join(err, err2); err != nil {
		return nil, fmt.Errorf("create collector metrics: %w", err)
	}
	return &Collector{
		Deps: deps, interval: cfg.interval(), process: newProcess(), metrics: m,
		failing: rate.Sometimes{First: 1, Interval: failureLogInterval},
	}, nil
}

// Run flushes periodically until ctx ends, and then flushes once more.
func (c *Collector) Run(ctx context.Context) error {
	for c.wait(ctx) {
		c.cycle(ctx, flushTimeout)
	}
	c.cycle(context.WithoutCancel(ctx), lastTimeout)
	return nil
}

// wait blocks until the counters are full or the interval has passed. The interval is jittered so
// that replicas do not flush together. It returns false if ctx ended.
func (c *Collector) wait(ctx context.Context) bool {
	// Always sleep, so that full counters do not cause a busy loop during a database outage.
	if !lifecycle.Sleep(ctx, FlushFloor) {
		return false
	}
	left := c.interval - FlushFloor
	timer := time.NewTimer(left - rand.N(left/10+1))
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
	case <-c.Counters.full:
	}
	return true
}

// cycle flushes once and folds partition events. A failed flush is logged and retried in the next
// cycle.
func (c *Collector) cycle(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := c.flush(ctx)
	c.metrics.flushed(ctx, err)
	if err == nil {
		err = c.fold(ctx)
	}
	if err != nil {
		c.failing.Do(func() { c.Log.WarnContext(ctx, "metrics not written", logging.Err(err)) })
	}
}

// flush retries the pending flush, if any, and then writes the new counts.
func (c *Collector) flush(ctx context.Context) error {
	if c.pending != nil {
		if err := c.write(ctx); err != nil {
			return err
		}
	}
	id, err := uuid.NewV7()
	if err != nil {
		return fmt.Errorf("generate a flush id: %w", err)
	}
	f := &store.MetricsFlush{ID: id, Replica: c.Replica}
	c.process.sample(f)
	pool := c.Pool()
	f.Worker.InUse, f.Worker.Idle = pool.InUse, pool.Idle
	f.System.Database.Size, f.System.Database.Idle, f.System.Database.Active = pool.Size, pool.Idle, pool.InUse
	f.System.Forwarding = c.sampleForwarding(f.Interval)
	c.Counters.take(f)
	c.pending = f
	return c.write(ctx)
}

// write stores the pending flush. It drops the flush on a permanent error.
func (c *Collector) write(ctx context.Context) error {
	_, err := c.Store.FlushMetrics(ctx, c.pending)
	if err == nil {
		c.pending = nil
		return nil
	}
	if sqlcall.Classify(err) == sqlcall.Permanent {
		c.pending = nil
		return errors.Join(errDropped, err)
	}
	return err
}

// errDropped means that counts were lost because the database rejected them.
var errDropped = errors.New("the database rejected the metrics, so they were dropped")

// fold folds outstanding partition events into the metrics tables.
func (c *Collector) fold(ctx context.Context) error {
	for range foldRounds {
		n, err := c.Store.FoldPartitionEvents(ctx, foldRows)
		if err != nil || n < foldRows {
			return err
		}
	}
	return nil
}
