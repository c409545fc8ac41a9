package retention

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
)

// retentionPhase deletes segments by the age rule and the consumed rule.
func (l *leader) retentionPhase() partitionPhase {
	return partitionPhase{
		name: PhaseRetention, stepSize: newStepSize(l.cfg.BatchSize), retryList: newRetryList(HeldMin, HeldMax), lockWait: l.setLockWait, lost: l.lost,
		throttle: l.newThrottle(),
		due:      func(q store.QueuePlan) bool { return q.LiveDue },
		scan:     func(q store.QueuePlan) scan { return newHeldScan(l.heldOf(q), q) },
		page: func(ctx context.Context, q store.QueuePlan, s keyRange) (store.Page, error) {
			return l.session.RetentionPage(ctx, q, s.after, s.until, pagePartitions)
		},
		step: func(ctx context.Context, q store.QueuePlan, partition uuid.UUID, rows int) (store.Step, error) {
			return l.session.RetentionStep(ctx, partition, q.All, q.Completed, rows)
		},
		shared: func(ctx context.Context, q store.QueuePlan, partitions []uuid.UUID, rows int) (store.SharedStep, error) {
			return l.session.SharedRetentionStep(ctx, q.Queue, partitions, q.All, q.Completed, rows)
		},
		record: func(p *Phase, q *Queue, s store.Step) {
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
		name: PhaseTxns, stepSize: newStepSize(l.cfg.BatchSize), retryList: newRetryList(HeldMin, HeldMax), lockWait: l.setLockWait, lost: l.lost,
		throttle: l.newThrottle(),
		due:      func(q store.QueuePlan) bool { return q.TxnsDue && q.Txns != nil },
		scan:     func(store.QueuePlan) scan { return &fullScan{} },
		page: func(ctx context.Context, q store.QueuePlan, s keyRange) (store.Page, error) {
			if !l.single {
				q.Txns = new(q.Txns.Add(-txnsDelay(l.planned.Sub(*q.Txns))))
			}
			return l.session.TxnsPage(ctx, q, s.after, pagePartitions)
		},
		step: func(ctx context.Context, q store.QueuePlan, partition uuid.UUID, rows int) (store.Step, error) {
			return l.session.TxnsStep(ctx, partition, *q.Txns, rows)
		},
		shared: func(ctx context.Context, q store.QueuePlan, partitions []uuid.UUID, rows int) (store.SharedStep, error) {
			return l.session.SharedTxnsStep(ctx, partitions, *q.Txns, rows)
		},
		record: func(p *Phase, q *Queue, s store.Step) {
			p.Rows += s.Deleted
			q.SidecarRows += s.Deleted
		},
	}
}

// evictionPhase deletes messages that have waited longer than their queue allows. It is not
// throttled, because maxWaitTimeSeconds is a deadline.
func (l *leader) evictionPhase() partitionPhase {
	return partitionPhase{
		name: PhaseEviction, stepSize: newStepSize(l.cfg.BatchSize), retryList: newRetryList(EvictPause, EvictHeldMax), lockWait: l.setLockWait, lost: l.lost,
		due:  func(q store.QueuePlan) bool { return q.EvictDue && q.MaxWait != nil },
		scan: func(store.QueuePlan) scan { return &fullScan{} },
		page: func(ctx context.Context, q store.QueuePlan, s keyRange) (store.Page, error) {
			return l.session.EvictPage(ctx, q, s.after, pagePartitions)
		},
		step: func(ctx context.Context, q store.QueuePlan, partition uuid.UUID, rows int) (store.Step, error) {
			return l.session.EvictStep(ctx, partition, *q.MaxWait, rows)
		},
		shared: func(ctx context.Context, q store.QueuePlan, partitions []uuid.UUID, rows int) (store.SharedStep, error) {
			return l.session.SharedEvictStep(ctx, q.Queue, partitions, *q.MaxWait, rows)
		},
		record: func(p *Phase, q *Queue, s store.Step) {
			p.segments(s)
			q.Evicted += s.Messages
		},
	}
}

func (p *Phase) segments(s store.Step) {
	p.Segments += s.Deleted
	p.Messages += s.Messages
	p.Bytes += s.Bytes
}
