package store

import (
	"context"
	"fmt"
	"math"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// Handover leases a partition again in the transaction that acknowledges its batch. It is for a
// caller that has the next messages in memory.
//
// Deprecated: Only [Store.AckAndPop] uses it.
type Handover struct {
	Row          int    // index of the ack that releases the partition
	Worker       string // becomes the lease id
	LeaseSeconds int    // <= 0: the queue's own lease time
	Until        int64  // last offset of the new batch, which follows the acknowledged one
	// Segment holds the whole new batch.
	Segment    KnownSegment
	SkipWindow bool // the window buffer of the partition has been applied
}

// Next holds the claims that AckAndPop makes in the transaction of its acks.
//
// Deprecated: Only [Store.AckAndPop] uses it.
type Next struct {
	Handovers []Handover
	Pops      []MultiPop
}

// NextServed is the result of a Next.
//
// Deprecated: Only [Store.AckAndPop] uses it.
type NextServed struct {
	// Handed has the last offset of the partition of each handover, or Refused.
	Handed []int64
	Pops   [][]PopServed
}

// Refused marks a handover that was rejected: the acknowledged batch is not the leased one,
// another transaction has locked the cursor, or a claim would yield a different batch.
//
// Deprecated: Only [Store.AckAndPop] uses it.
const Refused = -1

// AckAndPop runs AckWhole, the handovers and a PopMulti for each pop in one transaction, so that
// the claims can take the partitions that the acks release. A row whose handover is rejected is
// not committed and gets AckBusy. A cursor may have one handover at most. If there are handovers,
// no locked row is waited for.
//
// Deprecated: Use [Store.AckWhole] and then [Store.PopList].
func (s *Store) AckAndPop(ctx context.Context, rows []AckRow, wait bool, next Next) ([]AckOutcome, NextServed, error) {
	c, err := newAckAndPop(rows, wait, next)
	if err != nil {
		return nil, NextServed{}, err
	}
	if err := ofEach(s, next.Pops, func(m *MultiPop) uuid.UUID { return m.Tenant }).db.Do(ctx, "ack and pop", c.run); err != nil {
		return nil, NextServed{}, err
	}
	return c.results()
}

// ackAndPop is one call of AckAndPop.
type ackAndPop struct {
	rows   []AckRow
	wait   bool
	next   Next
	plain  []int   // the rows without a handover
	ack    ackCall // of the plain rows
	pops   []*listCall
	handed pgtype.FlatArray[int32] // positions of the successful handovers, from 1
	lasts  pgtype.FlatArray[int64]
}

func newAckAndPop(rows []AckRow, wait bool, next Next) (*ackAndPop, error) {
	c := &ackAndPop{rows: rows, wait: wait, next: next, pops: make([]*listCall, len(next.Pops))}
	for i := range next.Pops {
		var err error
		if c.pops[i], err = next.Pops[i].call(); err != nil {
			return nil, err
		}
	}
	return c, c.findPlainRows()
}

// findPlainRows collects the rows without a handover. It rejects two handovers of one cursor,
// because only one of them could get the lease.
func (c *ackAndPop) findPlainRows() error {
	over := make([]bool, len(c.rows))
	partitions := make(map[CursorKey]bool, len(c.next.Handovers))
	for i := range c.next.Handovers {
		at := c.next.Handovers[i].Row
		if at < 0 || at >= len(c.rows) {
			return fmt.Errorf("ack and pop: handover of row %d of %d", at, len(c.rows))
		}
		partition := CursorKey{PartitionID: c.rows[at].PartitionID, Group: c.rows[at].Group}
		if partitions[partition] {
			return fmt.Errorf("ack and pop: two handovers of partition %s of group %q", partition.PartitionID, partition.Group)
		}
		over[at], partitions[partition] = true, true
	}
	for i := range c.rows {
		if !over[i] {
			c.plain = append(c.plain, i)
		}
	}
	return nil
}

func (c *ackAndPop) run(ctx context.Context, conn *pgx.Conn) error {
	c.handed, c.lasts = nil, nil
	var batch pgx.Batch
	if len(c.next.Handovers) > 0 {
		batch.Queue(handover, c.handovers()...).QueryRow(func(row pgx.Row) error { return row.Scan(&c.handed, &c.lasts) })
	}
	if len(c.plain) > 0 {
		c.ack = c.acks()
		batch.Queue(c.ack.statement, c.ack.args...).QueryRow(func(row pgx.Row) error { return row.Scan(c.ack.dest) })
	}
	for _, pop := range c.pops {
		batch.Queue(listStatement, pop.args()...).Query(pop.read)
	}
	return conn.SendBatch(ctx, &batch).Close()
}

// acks returns the call for the plain rows. It must not wait after handovers, which have already
// locked their cursors in no particular order.
func (c *ackAndPop) acks() ackCall {
	if len(c.next.Handovers) == 0 {
		return ackWhole(c.rows, c.wait)
	}
	rows := make([]AckRow, len(c.plain))
	for i, at := range c.plain {
		rows[i] = c.rows[at]
	}
	return ackMulti(rows, true, false)
}

const handover = `SELECT handed, lasts FROM queen.log_handover_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10::text[]::timestamptz[], $11)`

// handovers returns the arguments of the handover statement.
func (c *ackAndPop) handovers() []any {
	n := len(c.next.Handovers)
	pids, groups, workers, nexts, times := make([]uuid.UUID, n), make([]string, n), make([]string, n), make([]string, n), make([]string, n)
	ends, untils, bases := make([]int64, n), make([]int64, n), make([]int64, n)
	counts, leases, skips := make([]int32, n), make([]int32, n), make([]bool, n)
	for i := range c.next.Handovers {
		h := &c.next.Handovers[i]
		r := &c.rows[h.Row]
		pids[i], groups[i], ends[i], workers[i], counts[i] = r.PartitionID, r.Group, r.End, r.Worker, int32(r.Count)
		nexts[i], untils[i], leases[i] = h.Worker, h.Until, int32(min(h.LeaseSeconds, math.MaxInt32))
		bases[i], times[i], skips[i] = h.Segment.Base, h.Segment.CreatedAt, h.SkipWindow
	}
	return []any{pids, groups, ends, workers, counts, nexts, untils, leases, bases, times, skips}
}

// results collects the results of the acks, the handovers and the pops.
func (c *ackAndPop) results() ([]AckOutcome, NextServed, error) {
	out := make([]AckOutcome, len(c.rows))
	if len(c.plain) > 0 {
		plain, err := c.ack.outcomes()
		if err != nil {
			return nil, NextServed{}, err
		}
		for i, at := range c.plain {
			out[at] = plain[i]
		}
	}
	served := NextServed{Handed: make([]int64, len(c.next.Handovers)), Pops: make([][]PopServed, len(c.next.Pops))}
	for i := range served.Handed {
		served.Handed[i] = Refused
		out[c.next.Handovers[i].Row] = AckOutcome{Error: AckBusy}
	}
	for i, at := range c.handed {
		if at < 1 || int(at) > len(served.Handed) || i >= len(c.lasts) {
			return nil, NextServed{}, fmt.Errorf("ack and pop: %w: handover %d of %d", errUnreadable, at, len(served.Handed))
		}
		served.Handed[at-1] = c.lasts[i]
		row := c.next.Handovers[at-1].Row
		out[row] = AckOutcome{OK: true, Acked: int64(max(c.rows[row].Count, 0)), Released: true}
	}
	for i, pop := range c.pops {
		served.Pops[i] = pop.served
	}
	return out, served, nil
}
