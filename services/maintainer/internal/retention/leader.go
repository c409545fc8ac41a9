package retention

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/worker/giveway"
)

// leader is the state that a replica keeps between passes: its connection and what it has learned
// about partitions. Losing this state is safe.
type leader struct {
	*Retention
	session session // nil: not connected

	retention, txns, eviction partitionPhase
	cleanup                   stepSize
	deletion, traces          rowPhase
	unconsumed                map[uuid.UUID]*unconsumedPartitions // by queue

	// single is set if no further pass follows. Phases then neither stop for an eviction nor wait
	// for txnsDelay, since their work would stay undone.
	single       bool
	planned      time.Time // the database's time from which the latest plan derives its cutoffs
	evictAt      time.Time // time of the next eviction; zero if none is known
	lastEviction time.Time // start of the last eviction-only run
	// cleaning and rescanning are set while that work is unfinished, so that the next pass
	// continues it regardless of the schedule. cleaned is the position of the cleanup.
	cleaning, rescanning bool
	cleaned              PartitionKey

	purgeErrors, releaseErrors logging.Quiet
}

func (r *Retention) newLeader() *leader {
	l := &leader{
		Retention: r, unconsumed: map[uuid.UUID]*unconsumedPartitions{}, cleanup: newStepSize(r.cfg.BatchSize),
		purgeErrors: logging.Quiet{Every: PurgeLogInterval}, releaseErrors: logging.Quiet{Every: ErrorLogInterval},
	}
	l.retention, l.txns, l.eviction = l.retentionPhase(), l.txnsPhase(), l.evictionPhase()
	l.deletion, l.traces = l.newRowPhase(), l.newRowPhase()
	return l
}

func (l *leader) connect(ctx context.Context) error {
	if l.session != nil {
		return nil
	}
	s, err := l.open(ctx)
	if err != nil {
		return fmt.Errorf("open the session: %w", err)
	}
	l.session = s
	return nil
}

func (l *leader) close(ctx context.Context) {
	if l.session == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTime)
	defer cancel()
	l.session.Close(ctx)
	l.session = nil
}

// lead runs work under the lock and always releases the lock afterwards. Every statement runs on
// the connection that holds the lock, so a leader that loses it cannot continue.
func (l *leader) lead(ctx context.Context, work func(context.Context) error) error {
	got, err := l.tryLock(ctx)
	l.metrics.leads(got)
	if err != nil {
		return err
	}
	if !got {
		l.evictAt = time.Time{} // the leader handles evictions
		return ErrNotLeader
	}
	defer l.release(ctx)
	if err := work(ctx); err != nil {
		l.metrics.leads(false)
		return err
	}
	return nil
}

// recordLeader stores that this replica leads, so that the previous leader's gauge drops to 0. A
// single pass is not recorded, because its process exports no metrics.
func (l *leader) recordLeader(ctx context.Context) error {
	if l.single {
		return nil
	}
	return unlessDiskFull(l.session.RecordLeader(ctx, l.replica))
}

// lost reports whether the session, and therefore the lock, is gone.
func (l *leader) lost() bool { return l.session == nil || l.session.Closed() }

// throttle is called after a step that deleted rows, with its duration, and may sleep.
type throttle func(ctx context.Context, took time.Duration)

// newThrottle returns the throttle with which a phase yields to other sessions. No phase yields
// while one is behind, because they run in turn and each pause would delay that one too.
func (l *leader) newThrottle() throttle {
	cfg := giveway.Config{Look: YieldAfter, Piece: YieldAfter, Factor: YieldFactor, Most: YieldMax, Memory: YieldMemory}
	sleeps := giveway.New(cfg, func(ctx context.Context) (bool, error) { return l.session.OthersAtWork(ctx) }).Rest()
	return func(ctx context.Context, took time.Duration) {
		if !l.behind() {
			sleeps.Worked(took)
			sleeps.Take(ctx)
		}
	}
}

// behind reports whether a phase did not keep up in its last run. The rows of deleted queues do not
// count, because traffic does not add to them.
func (l *leader) behind() bool {
	return l.retention.behind || l.txns.behind || l.eviction.behind || l.traces.behind
}

// tryLock tries to take the lock on the previous pass's connection, and on a new connection if
// that one is broken.
func (l *leader) tryLock(ctx context.Context) (got bool, err error) {
	for used := l.session != nil; ; used = false {
		if err := l.connect(ctx); err != nil {
			return false, err
		}
		if got, err = l.session.TryLock(ctx); err == nil {
			return got, nil
		}
		l.close(ctx)
		if !used || ctx.Err() != nil {
			return false, fmt.Errorf("try the lock: %w", err)
		}
	}
}

// release releases the lock. If that fails it closes the connection, which also releases the lock.
func (l *leader) release(ctx context.Context) {
	within, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTime)
	defer cancel()
	lost := l.lost()
	err := l.session.Unlock(within)
	if err == nil {
		return
	}
	l.close(ctx)
	if ctx.Err() != nil { // shutdown cancelled a statement, which ended the session
		return
	}
	left, ok := l.releaseErrors.Speak()
	switch attrs := []any{slog.Int(logging.KeyNotLogged, left), logging.Err(err)}; {
	case !ok:
	case lost:
		l.log.WarnContext(ctx, "retention lock was not released: its connection was lost in the cycle, so the server has freed the lock", attrs...)
	default:
		l.log.WarnContext(ctx, "retention lock was not released: the statement failed; closing its connection frees the lock", attrs...)
	}
}

// nextEvictionRun returns the time of the next eviction-only run, if one is needed.
func (l *leader) nextEvictionRun() (time.Time, bool) {
	if l.evictAt.IsZero() {
		return time.Time{}, false
	}
	at := l.evictAt
	if soonest := l.lastEviction.Add(EvictPause); at.Before(soonest) {
		at = soonest
	}
	return at, true
}

// scheduleEviction reads when the next eviction is due.
func (l *leader) scheduleEviction(ctx context.Context) error {
	wait, err := l.session.NextEviction(ctx)
	if err != nil {
		return fmt.Errorf("read the next eviction time: %w", err)
	}
	l.evictAt = time.Time{}
	if wait != nil && !l.single {
		l.evictAt = time.Now().Add(*wait + evictionSlack)
	}
	return nil
}

// unconsumedOf returns the unconsumed ranges of a queue.
func (l *leader) unconsumedOf(q QueuePlan) *unconsumedPartitions {
	h, ok := l.unconsumed[q.Queue]
	if !ok {
		h = &unconsumedPartitions{}
		l.unconsumed[q.Queue] = h
	}
	return h
}

// forget drops the unconsumed ranges of queues that have nothing due.
func (l *leader) forget(plan Plan) {
	due := make(map[uuid.UUID]struct{}, len(plan.Queues))
	for _, q := range plan.Queues {
		if q.LiveDue {
			due[q.Queue] = struct{}{}
		}
	}
	maps.DeleteFunc(l.unconsumed, func(id uuid.UUID, _ *unconsumedPartitions) bool {
		_, ok := due[id]
		return !ok
	})
}

func (l *leader) unconsumedPartitions() (n int64) {
	for _, h := range l.unconsumed {
		n += h.count()
	}
	return n
}
