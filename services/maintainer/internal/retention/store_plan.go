package retention

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// Plan is the work list of a cycle: the queues that have something due. All cutoffs derive from one
// reading of the database clock.
type Plan struct {
	Now    time.Time
	Queues []QueuePlan // ascending by id
}

// QueuePlan holds one queue's cutoffs, nil where a rule is off, and which of them have candidates.
// A candidate under Completed may still be held back by a consumer group.
type QueuePlan struct {
	Queue     uuid.UUID
	Name      string
	All       *time.Time // segments, by age alone
	Completed *time.Time // consumed segments only
	Txns      *time.Time // sidecar; never nil
	MaxWait   *time.Time // eviction
	LiveDue   bool       // All or Completed has a candidate
	TxnsDue   bool
	EvictDue  bool
	// OldestDue is how long ago the oldest segment first became due, or 0 if it is not due.
	OldestDue time.Duration

	oldestTxn time.Time // of the oldest sidecar row if TxnsDue is set, and otherwise zero
}

// Plan reads the work list (log_retention_plan_v2). Its cost does not depend on the number of
// partitions or segments.
func (m *Session) Plan(ctx context.Context) (Plan, error) {
	var p Plan
	err := m.do(ctx, "plan retention", func(ctx context.Context) error {
		p = Plan{}
		rows, err := m.conn.Query(ctx, `SELECT now(), r_queue_id, r_queue, r_all_cutoff, r_completed_cutoff, r_txns_cutoff,
			r_max_wait_cutoff, r_live_due, r_txns_due, r_evict_due, r_overdue, r_oldest_txn_at
			FROM (SELECT) AS once LEFT JOIN queen.log_retention_plan_v2() ON TRUE`)
		if err != nil {
			return err
		}
		var q planRow
		_, err = pgx.ForEachRow(rows, q.dest(&p.Now), func() error {
			if q.queue != nil {
				p.Queues = append(p.Queues, q.plan())
			}
			return nil
		})
		return err
	})
	if err != nil {
		return Plan{}, err
	}
	return p, nil
}

// planRow is one row of the plan. All columns are NULL if there is nothing to do.
type planRow struct {
	queue               *uuid.UUID
	name                *string
	live, txns, evict   *bool
	overdue             *float64
	all, completed      *time.Time
	txnsCutoff, maxWait *time.Time
	oldestTxn           *time.Time
}

func (r *planRow) dest(now *time.Time) []any {
	return []any{now, &r.queue, &r.name, &r.all, &r.completed, &r.txnsCutoff, &r.maxWait, &r.live, &r.txns, &r.evict, &r.overdue, &r.oldestTxn}
}

func (r *planRow) plan() QueuePlan {
	q := QueuePlan{
		Queue: *r.queue, Name: *r.name, All: r.all, Completed: r.completed, Txns: r.txnsCutoff, MaxWait: r.maxWait,
		LiveDue: *r.live, TxnsDue: *r.txns, EvictDue: *r.evict,
	}
	if r.overdue != nil {
		q.OldestDue = seconds(*r.overdue)
	}
	if r.oldestTxn != nil {
		q.oldestTxn = *r.oldestTxn
	}
	return q
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// PartitionKey is a position among partitions ordered by a time and then by id. The zero key precedes
// all partitions.
type PartitionKey struct {
	At time.Time
	ID uuid.UUID
}

// Page is one page of a queue's partitions that are past a cutoff, oldest first.
type Page struct {
	Due      []uuid.UUID  // partitions on which a step may delete something, by id
	Examined int          // includes those held back; below the limit on the last page
	Last     PartitionKey // the last partition examined; zero if there was none
}

// RetentionPage reads the partitions after one key and up to another (zero means up to the cutoff)
// whose oldest segment is past the All or Completed cutoff. A partition is examined but not due if
// only Completed applies and either no group has read it or a group has not consumed its first
// segment.
func (m *Session) RetentionPage(ctx context.Context, q QueuePlan, after, until PartitionKey, limit int) (Page, error) {
	return m.livePage(ctx, "page of lanes", q.Queue, q.All, q.Completed, after, until, limit)
}

// EvictPage reads the partitions whose oldest segment has exceeded the queue's maximum wait.
func (m *Session) EvictPage(ctx context.Context, q QueuePlan, after PartitionKey, limit int) (Page, error) {
	return m.livePage(ctx, "page of evictions", q.Queue, q.MaxWait, nil, after, PartitionKey{}, limit)
}

func (m *Session) livePage(
	ctx context.Context, name string, queue uuid.UUID, all, completed *time.Time, after, until PartitionKey, limit int,
) (Page, error) {
	var untilAt *time.Time
	var untilID *uuid.UUID
	if until != (PartitionKey{}) {
		untilAt, untilID = &until.At, &until.ID
	}
	return m.page(ctx, name, `SELECT r_due, r_examined, r_last_at, r_last_id
		FROM queen.log_retention_page_v1($1, $2, $3, $4, $5, $6, $7, $8)`,
		queue, all, completed, after.At, after.ID, untilAt, untilID, limit)
}

// TxnsPage reads the partitions whose oldest sidecar row is past its cutoff. A caller that lets rows
// accumulate moves q.Txns back. If the plan saw no row before that time, the page is empty and costs no statement.
func (m *Session) TxnsPage(ctx context.Context, q QueuePlan, after PartitionKey, limit int) (Page, error) {
	if q.Txns != nil && !q.oldestTxn.Before(*q.Txns) {
		return Page{}, nil
	}
	return m.page(ctx, "page of sidecars", `SELECT r_due, r_examined, r_last_at, r_last_id
		FROM queen.log_txns_page_v1($1, $2, $3, $4, $5)`, q.Queue, q.Txns, after.At, after.ID, limit)
}

func (m *Session) page(ctx context.Context, name, call string, args ...any) (Page, error) {
	var p Page
	var at *time.Time
	var id *uuid.UUID
	if err := m.row(ctx, name, call, args, &p.Due, &p.Examined, &at, &id); err != nil {
		return Page{}, err
	}
	p.Last = keyOf(at, id)
	return p, nil
}

// keyOf returns the key at which a page ended, or zero for an empty page.
func keyOf(at *time.Time, id *uuid.UUID) PartitionKey {
	if at == nil || id == nil {
		return PartitionKey{}
	}
	return PartitionKey{At: *at, ID: *id}
}

// NextEviction returns the time until the next segment exceeds its maximum wait
// (log_next_eviction_v1). It returns 0 if one already has, and nil if no segment is subject to
// eviction.
func (m *Session) NextEviction(ctx context.Context) (*time.Duration, error) {
	var s *float64
	if err := m.row(ctx, "look for the next eviction", `SELECT queen.log_next_eviction_v1()`, nil, &s); err != nil || s == nil {
		return nil, err
	}
	d := seconds(*s)
	return &d, nil
}
