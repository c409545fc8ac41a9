package retention

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"
)

// retentionPhase deletes segments by the age rule and the consumed rule.
func (l *leader) retentionPhase() partitionPhase {
	return partitionPhase{
		name: PhaseRetention, leader: l, stepSize: newStepSize(l.cfg.BatchSize), retryList: newRetryList(RecheckMin, RecheckMax),
		throttle: l.newThrottle(),
		due:      func(q QueuePlan) bool { return q.LiveDue },
		scan:     func(q QueuePlan) scan { return newUnconsumedScan(l.unconsumedOf(q), q) },
		page: func(ctx context.Context, q QueuePlan, s keyRange) (Page, error) {
			return l.session.RetentionPage(ctx, q, s.after, s.until, pagePartitions)
		},
		step: func(ctx context.Context, q QueuePlan, partition uuid.UUID, rows int) (Step, error) {
			return l.session.RetentionStep(ctx, partition, q.All, q.Completed, rows)
		},
		shared: func(ctx context.Context, q QueuePlan, partitions []uuid.UUID, rows int) (SharedStep, error) {
			return l.session.SharedRetentionStep(ctx, q.Queue, partitions, q.All, q.Completed, rows)
		},
		record: func(p *Phase, q *Queue, s Step) {
			p.segments(s)
			q.Segments += s.Deleted
			q.Messages += s.Messages
			q.Bytes += s.Bytes
		},
	}
}

// txnsDelay is how long a partition's oldest sidecar row stays after it left its queue's window, so that one
// step also deletes the next ones. Updating the partition costs many times as much as deleting a row. As a
// share of the window, the delay adds at most the same share to the sidecar of every queue.
func txnsDelay(window time.Duration) time.Duration { return window / 4 }

// txnsPhase deletes sidecar rows that neither deduplication nor a late ack can still need.
func (l *leader) txnsPhase() partitionPhase {
	return partitionPhase{
		name: PhaseTxns, leader: l, stepSize: newStepSize(l.cfg.BatchSize), retryList: newRetryList(RecheckMin, RecheckMax),
		throttle: l.newThrottle(),
		due:      func(q QueuePlan) bool { return q.TxnsDue && q.Txns != nil },
		scan:     func(QueuePlan) scan { return &fullScan{} },
		page: func(ctx context.Context, q QueuePlan, s keyRange) (Page, error) {
			if !l.single {
				q.Txns = new(q.Txns.Add(-txnsDelay(l.planned.Sub(*q.Txns))))
			}
			return l.session.TxnsPage(ctx, q, s.after, pagePartitions)
		},
		step: func(ctx context.Context, q QueuePlan, partition uuid.UUID, rows int) (Step, error) {
			return l.session.TxnsStep(ctx, partition, *q.Txns, rows)
		},
		shared: func(ctx context.Context, q QueuePlan, partitions []uuid.UUID, rows int) (SharedStep, error) {
			return l.session.SharedTxnsStep(ctx, partitions, *q.Txns, rows)
		},
		record: func(p *Phase, q *Queue, s Step) {
			p.Rows += s.Deleted
			q.SidecarRows += s.Deleted
		},
	}
}

// evictionPhase deletes messages that have waited longer than their queue allows. It is not
// throttled, because maxWaitTimeSeconds is a deadline.
func (l *leader) evictionPhase() partitionPhase {
	return partitionPhase{
		name: PhaseEviction, leader: l, stepSize: newStepSize(l.cfg.BatchSize), retryList: newRetryList(EvictPause, EvictRecheckMax),
		due:  func(q QueuePlan) bool { return q.EvictDue && q.MaxWait != nil },
		scan: func(QueuePlan) scan { return &fullScan{} },
		page: func(ctx context.Context, q QueuePlan, s keyRange) (Page, error) {
			return l.session.EvictPage(ctx, q, s.after, pagePartitions)
		},
		step: func(ctx context.Context, q QueuePlan, partition uuid.UUID, rows int) (Step, error) {
			return l.session.EvictStep(ctx, partition, *q.MaxWait, rows)
		},
		shared: func(ctx context.Context, q QueuePlan, partitions []uuid.UUID, rows int) (SharedStep, error) {
			return l.session.SharedEvictStep(ctx, q.Queue, partitions, *q.MaxWait, rows)
		},
		record: func(p *Phase, q *Queue, s Step) {
			p.segments(s)
			q.Evicted += s.Messages
		},
	}
}

func (p *Phase) segments(s Step) {
	p.Segments += s.Deleted
	p.Messages += s.Messages
	p.Bytes += s.Bytes
}

// budget is the time limit of one phase.
type budget struct {
	began   time.Time
	evictAt time.Time // time of the next eviction; zero if none is known
}

// over reports whether the phase must stop. The limit is PhaseTime while it is deleting and no
// eviction is due, and ScanTime otherwise.
func (b budget) over(deleting bool) bool {
	limit := ScanTime
	if deleting && (b.evictAt.IsZero() || time.Now().Before(b.evictAt)) {
		limit = PhaseTime
	}
	return time.Since(b.began) >= limit
}

// stepSize adapts the number of rows per step. A step blocks pushes to its partitions and is rolled
// back if it times out, so a slow step is followed by smaller ones.
type stepSize struct{ rows, most int }

func newStepSize(most int) stepSize { return stepSize{rows: most, most: most} }

func (p *stepSize) took(d time.Duration) {
	switch {
	case d > StepTime:
		p.rows = max(1, p.rows/2)
	case d < StepTime/4:
		p.rows = min(p.most, p.rows*2)
	}
}

// partitions returns the most partitions that a shared step may lock. It shrinks with rows, because
// partitions with one due row each would stay far below that limit however slow their step is.
func (p *stepSize) partitions() int {
	return max(1, min(sharedPartitions, p.most)*p.rows/p.most)
}

func (p *stepSize) timedOut() { p.rows = max(1, p.rows/8) }

// retryList holds the partitions of one phase whose step failed or timed out on a lock. Retrying
// them in every pass would use up the time of the partitions after them.
type retryList struct {
	least, most time.Duration // bounds of the doubling delay
	queues      map[uuid.UUID]map[uuid.UUID]retryEntry
	n           int
}

type retryEntry struct {
	delay time.Duration
	next  time.Time // time of the next attempt
}

func newRetryList(least, most time.Duration) retryList {
	return retryList{least: least, most: most, queues: map[uuid.UUID]map[uuid.UUID]retryEntry{}}
}

// put adds a partition to the list or doubles its delay. If the list is full, a new partition is
// not added and is tried again in the next pass.
func (a *retryList) put(queue, partition uuid.UUID, now time.Time) {
	l, known := a.queues[queue][partition]
	if !known {
		if a.n >= RetryListMax {
			return
		}
		a.n++
	}
	if a.queues[queue] == nil {
		a.queues[queue] = map[uuid.UUID]retryEntry{}
	}
	l.delay = min(max(2*l.delay, a.least), a.most)
	l.next = now.Add(l.delay)
	a.queues[queue][partition] = l
}

func (a *retryList) has(queue, partition uuid.UUID) bool {
	_, ok := a.queues[queue][partition]
	return ok
}

func (a *retryList) drop(queue, partition uuid.UUID) {
	if !a.has(queue, partition) {
		return
	}
	a.n--
	if delete(a.queues[queue], partition); len(a.queues[queue]) == 0 {
		delete(a.queues, queue)
	}
}

// due returns the partitions of a queue that are ready for a retry, most overdue first.
func (a *retryList) due(queue uuid.UUID, now time.Time) (out []uuid.UUID) {
	partitions := a.queues[queue]
	for partition := range partitions {
		if !partitions[partition].next.After(now) {
			out = append(out, partition)
		}
	}
	slices.SortFunc(out, func(x, y uuid.UUID) int {
		if c := partitions[x].next.Compare(partitions[y].next); c != 0 {
			return c
		}
		return slices.Compare(x[:], y[:])
	})
	return out
}

// keep drops the entries of every queue for which due returns false.
func (a *retryList) keep(due func(queue uuid.UUID) bool) {
	for queue, partitions := range a.queues {
		if !due(queue) {
			a.n -= len(partitions)
			delete(a.queues, queue)
		}
	}
}
