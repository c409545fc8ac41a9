package hotlist

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
)

type metrics struct{ rescanned, rescanFailed, emptyClaims meters.Counter }

func newMetrics(meter metric.Meter, l *List) *metrics {
	g := meters.NewGroup(meter)
	rings := g.Int("queen.hotlist.rings", "", "Rings in the hot list, one per queue and consumer group.")
	partitions := g.Int("queen.hotlist.lanes", "", "Partitions tracked by the hot list.")
	readySlots := g.Int("queen.hotlist.ready", "", "Partitions that are ready to be claimed, counted per group.")
	parked := g.Int("queen.hotlist.wheel", "", "Partitions that are parked until a later time, counted per group.")
	checkedOut := g.Int("queen.hotlist.inflight", "", "Partitions that are checked out by a pop, counted per group.")
	fairShares := g.Int("queen.hotlist.shares", "", "Fair shares that have messages, counted per group.")
	oldest := g.Float("queen.hotlist.oldest_ready", "s", "Waiting time of the oldest ready partition of any active group.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		c := l.snapshot()
		o.Int(rings, int64(c.rings))
		o.Int(partitions, int64(c.partitions))
		o.Int(readySlots, int64(c.slots[ready]))
		o.Int(parked, int64(c.slots[wheel]))
		o.Int(checkedOut, int64(c.slots[inflight]))
		o.Int(fairShares, int64(c.shares))
		age, _ := l.Oldest()
		o.Float(oldest, age.Seconds())
	})
	rescans := meters.NewCounter(meter, "queen.hotlist.reseeds", "", "Rescans of a ring from the database, by outcome.")
	return &metrics{
		rescanned: rescans.With("outcome", "ok"), rescanFailed: rescans.With("outcome", "failed"),
		emptyClaims: meters.NewCounter(meter, "queen.hotlist.empty_claims", "", "Claims of hot list candidates that returned no messages."),
	}
}

func (m *metrics) reseeded(err error) {
	if err != nil {
		m.rescanFailed.Add(context.Background(), 1)
		return
	}
	m.rescanned.Add(context.Background(), 1)
}

const component = "hotlist"

// rescanStats counts the rescans since the last report.
type rescanStats struct {
	mu                     sync.Mutex // protects the counts; may be taken under rescanState.mu
	passes, failures, rows int
}

func (t *rescanStats) pass(rows int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.passes++
	t.rows += rows
	if err != nil {
		t.failures++
	}
}

// take returns the counts and resets them.
func (t *rescanStats) take() (passes, failures, rows int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	passes, failures, rows = t.passes, t.failures, t.rows
	t.passes, t.failures, t.rows = 0, 0, 0
	return passes, failures, rows
}

// report logs the rescan statistics and, at debug level, the rings with the most ready partitions.
func (l *List) report(ctx context.Context) {
	passes, failures, rows := l.stats.take()
	if passes == 0 {
		return
	}
	c := l.snapshot()
	l.deps.Logger.InfoContext(ctx, "hot list was rescanned", slog.String(logging.KeyComponent, component),
		slog.Int(logging.KeyPasses, passes), slog.Int(logging.KeyFailures, failures), slog.Int(logging.KeyRows, rows),
		slog.Int(logging.KeyRings, c.rings), slog.Int(logging.KeyLanes, c.partitions),
		slog.Int(logging.KeyReady, c.slots[ready]), slog.Int(logging.KeyWheel, c.slots[wheel]), slog.Int(logging.KeyInflight, c.slots[inflight]))
	if !l.deps.Logger.Enabled(ctx, slog.LevelDebug) {
		return
	}
	rings := l.rings()
	slices.SortFunc(rings, func(a, b *ring) int { return cmp.Compare(b.ready.Load(), a.ready.Load()) })
	for _, r := range rings[:min(len(rings), topRings)] {
		n := r.counts()
		l.deps.Logger.DebugContext(ctx, "consumer group in the hot list", slog.String(logging.KeyComponent, component),
			slog.String(logging.KeyTenant, r.queue.tenant.String()), slog.String(logging.KeyQueue, r.queue.queue),
			slog.String(logging.KeyGroup, r.group), slog.Int(logging.KeyReady, n[ready]), slog.Int(logging.KeyWheel, n[wheel]),
			slog.Int(logging.KeyInflight, n[inflight]), slog.Duration(logging.KeyOldest, r.age(l.now())))
	}
}

// snapshot holds the current sizes of a List.
type snapshot struct {
	queues, rings, partitions, shares int
	slots                             [states]int
}

func (l *List) snapshot() (c snapshot) {
	for _, q := range l.all() {
		c.queues++
		q.mu.RLock()
		c.partitions += q.table.used
		q.mu.RUnlock()
		for _, r := range q.appendRings(nil) {
			c.rings++
			c.shares += r.shareCount()
			n := r.counts()
			for st := ready; st < states; st++ {
				c.slots[st] += n[st]
			}
		}
	}
	return c
}
