package queues

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wire"
)

// CodeQueueFull is the code of the rejection.
const CodeQueueFull = "queue_full"

const (
	// BacklogMaxAge is the age beyond which a count is not used.
	BacklogMaxAge = 15 * time.Second
	// SlowInterval is how often the list is read, and a queue below half its bound is counted. It
	// leaves a slow read time to end before BacklogMaxAge.
	SlowInterval = 8 * time.Second
	// FastInterval is how often a queue from half its bound is counted, if counting is quick.
	FastInterval = time.Second
	// costFactor is the least ratio of that interval to the duration of a count.
	costFactor = 20
)

// BacklogStore is the part of the store that a Backlog needs.
type BacklogStore interface {
	BoundedQueues(ctx context.Context) ([]BoundedQueue, error)
	QueuesPending(ctx context.Context, queues []uuid.UUID) ([]int64, error)
	QueueHasPartition(ctx context.Context, queue uuid.UUID, partitions []uuid.UUID) (bool, error)
}

// Backlog decides whether queues may take more messages. It is safe for concurrent use. A nil Backlog
// accepts everything.
type Backlog struct {
	store    BacklogStore
	log      *slog.Logger
	rejected *telemetry.Counter

	list            atomic.Pointer[list]
	changes         atomic.Int64 // calls of QueueChanged
	lister, counter *dbcall.Refresher

	mu  sync.Mutex           // protects due and the fields of every count
	due map[uuid.UUID]*count // the queues for the next read of the counter
}

type backlogKey struct {
	tenant uuid.UUID
	queue  string
}

// list holds the bounded queues at one time. It is not changed after it is published.
type list struct {
	queues  map[backlogKey]bounded
	at      time.Time
	changes int64 // Guard.changes before the read
}

type bounded struct {
	BoundedQueue
	*count
}

// count is what is known about the pending messages of a queue.
type count struct {
	pending int64
	at      time.Time     // when the read began
	took    time.Duration // how long it ran
	// offered is the number of messages that were let through since. It brings the next read
	// forward but rejects nothing, because they may be consumed already.
	offered int64
}

// BacklogMaxWait is the longest that a push waits for one read.
const BacklogMaxWait = time.Second

// NewBacklog returns a Backlog, which works while Run runs.
func NewBacklog(s BacklogStore, meter metric.Meter, log *slog.Logger) *Backlog {
	rejected := meters.NewAtomic(meter, "queen.queue_full.rejections",
		"Pushes, transactions and stream cycles that were rejected because a queue had reached its maxSize.")
	g := &Backlog{store: s, log: log, rejected: rejected.With(), due: map[uuid.UUID]*count{}}
	// A read that takes longer than BacklogMaxAge would be too old to use.
	g.lister = dbcall.NewRefresher(BacklogMaxWait, BacklogMaxAge, g.readList)
	g.counter = dbcall.NewRefresher(BacklogMaxWait, BacklogMaxAge, g.readCounts)
	g.list.Store(&list{})
	return g
}

// Run performs the reads that Admit asks for, until ctx ends.
func (g *Backlog) Run(ctx context.Context) error {
	report := func(err error) {
		g.log.WarnContext(ctx, "cannot read queue sizes; maxSize is not enforced without them", logging.Err(err))
	}
	var wg sync.WaitGroup
	wg.Go(func() { g.lister.Run(ctx, report) })
	wg.Go(func() { g.counter.Run(ctx, report) })
	wg.Wait()
	return nil
}

// QueueChanged makes the next push read the list again.
func (g *Backlog) QueueChanged(uuid.UUID, string, bool) { g.changes.Add(1) }

// Reset drops the list of bounded queues and their counts.
func (g *Backlog) Reset() {
	g.changes.Add(1)
	g.list.Store(&list{})
}

// Admit returns a *wire.RejectionError if any queue of a request is full. pushes yields queue names with
// numbers of messages, and may repeat a name.
//
// acked lists the partitions that the request acknowledges in. Their queues are exempt, because a
// consumer that pushes to its own queue could otherwise never drain it.
func (g *Backlog) Admit(ctx context.Context, tenant uuid.UUID, pushes iter.Seq2[string, int], acked []uuid.UUID) error {
	if g == nil {
		return nil
	}
	queues := g.bounded(ctx)
	if len(queues) == 0 {
		return nil
	}
	var named map[bounded]int64
	for name, n := range pushes {
		if q, ok := queues[backlogKey{tenant, name}]; ok {
			if named == nil {
				named = map[bounded]int64{}
			}
			named[q] += int64(n)
		}
	}
	if named == nil {
		return nil
	}
	g.recount(ctx, named)
	for q := range named {
		if full := g.full(q); full != nil && !g.exempt(ctx, q, acked) {
			g.rejected.Add(1)
			return full
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for q, n := range named {
		q.offered += n
	}
	return nil
}

// bounded returns the bounded queues. It waits for a read only if the list is known to be outdated
// or older than BacklogMaxAge.
func (g *Backlog) bounded(ctx context.Context) map[backlogKey]bounded {
	l := g.list.Load()
	switch age := time.Since(l.at); {
	case age > BacklogMaxAge || l.changes != g.changes.Load():
		g.lister.Request().Wait(ctx)
		l = g.list.Load()
	case age >= SlowInterval:
		g.lister.Request()
	}
	return l.queues
}

// recount asks for new counts where they are due. It waits for them if there is no usable count,
// or if a queue is close to its bound and quick to count.
func (g *Backlog) recount(ctx context.Context, queues map[bounded]int64) {
	due, wait := false, false
	g.mu.Lock()
	for q := range queues {
		if age, interval := time.Since(q.at), q.interval(); age >= interval {
			g.due[q.ID], due = q.count, true
			wait = wait || age > BacklogMaxAge || interval == FastInterval
		}
	}
	g.mu.Unlock()
	if due {
		if read := g.counter.Request(); wait {
			read.Wait(ctx)
		}
	}
}

// interval returns the time between two counts. The caller holds Backlog.mu.
func (q bounded) interval() time.Duration {
	if 2*(q.pending+q.offered) < q.MaxSize {
		return SlowInterval
	}
	return min(max(costFactor*q.took, FastInterval), SlowInterval)
}

// full returns the rejection for a queue, or nil if it is not known to be full.
func (g *Backlog) full(q bounded) *wire.RejectionError {
	g.mu.Lock()
	defer g.mu.Unlock()
	age := time.Since(q.at)
	if q.pending < q.MaxSize || age > BacklogMaxAge {
		return nil
	}
	return &wire.RejectionError{
		Code: CodeQueueFull, RetryAfter: max(q.interval()-age, FastInterval),
		Detail: fmt.Sprintf("queue %q has %d pending or delayed messages and its maxSize is %d; nothing was stored", q.Name, q.pending, q.MaxSize),
	}
}

// exempt reports whether one of the partitions belongs to the queue. If that cannot be read, the
// rejection stands and the client tries again.
func (g *Backlog) exempt(ctx context.Context, q bounded, acked []uuid.UUID) bool {
	if len(acked) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, BacklogMaxWait)
	defer cancel()
	has, err := g.store.QueueHasPartition(ctx, q.ID, acked)
	return err == nil && has
}

func (g *Backlog) readList(ctx context.Context) error {
	old, next := g.list.Load(), &list{queues: map[backlogKey]bounded{}, at: time.Now(), changes: g.changes.Load()}
	if next.changes == old.changes && next.at.Sub(old.at) < SlowInterval {
		return nil // requested while the previous read ran
	}
	queues, err := g.store.BoundedQueues(ctx)
	if err != nil {
		return err
	}
	for _, q := range queues {
		k := backlogKey{q.Tenant, q.Name}
		c := old.queues[k].count
		if old.queues[k].BoundedQueue != q {
			c = &count{}
		}
		next.queues[k] = bounded{q, c}
	}
	g.list.Store(next)
	return nil
}

func (g *Backlog) readCounts(ctx context.Context) error {
	var ids []uuid.UUID
	var counts []*count
	began := time.Now()
	g.mu.Lock()
	for id, c := range g.due {
		ids, counts = append(ids, id), append(counts, c)
	}
	clear(g.due)
	g.mu.Unlock()
	if len(ids) == 0 {
		return nil
	}
	pending, err := g.store.QueuesPending(ctx, ids)
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, c := range counts {
		*c = count{pending: pending[i], at: began, took: time.Since(began)}
		if g.due[ids[i]] == c { // requested again while this read ran
			delete(g.due, ids[i])
		}
	}
	return nil
}
