package staging

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// CallPartitions is the maximum number of partitions per statement. Pushes to them wait for its commit.
	CallPartitions = 100
	// backlogMoves is the number of concurrent moves while there is a backlog. A single one leaves the
	// database idle while it packs and while it waits for its commit.
	backlogMoves = 2
)

// move is the work on one batch. Its methods return an error only if the database cannot be reached
// or the sweeper is stopping. Any other failure is confined to the partitions that cause it.
type move struct {
	*Mover
	read     []int16 // its shards, which no concurrent move has
	rows     []StagedRow
	cut      bool // more rows may follow
	sparse   bool // it read too many partitions, and nearly all had a single row
	readAt   time.Time
	readTook time.Duration
	// timedOut is set once a wait for a partition has timed out. The move then waits for no other.
	timedOut bool
	report   Report
	err      error
}

// moveBatches moves one batch from the ready shards, or backlogMoves of them if the last call has left
// rows behind. It reports whether more rows may be waiting.
func (m *Mover) moveBatches(ctx context.Context, ready []int16, r *Report) (more bool, err error) {
	shards, skip := m.shards.plan(ready, time.Now())
	each := len(shards)
	if m.backlog {
		each = (each + backlogMoves - 1) / backlogMoves
	}
	limit := m.nextLimit()
	var moves []*move
	var running sync.WaitGroup
	for read := range slices.Chunk(shards, max(each, 1)) {
		v := &move{Mover: m, read: read}
		moves = append(moves, v)
		running.Go(func() { v.err = v.readAndRun(ctx, skip, limit) })
	}
	running.Wait()
	for _, v := range slices.Backward(moves) { // the first one decides where the next read starts
		if !v.readAt.IsZero() {
			m.shards.finish(v.read, v.rows, v.cut, v.readTook)
		}
		if v.sparse {
			m.short = shortReads
		}
		r.Moved, r.Duplicates, r.DeadLettered = r.Moved+v.report.Moved, r.Duplicates+v.report.Duplicates, r.DeadLettered+v.report.DeadLettered
		more, err = more || v.cut, cmp.Or(v.err, err)
	}
	m.backlog = more
	return more, err
}

func (v *move) readAndRun(ctx context.Context, skip []StagedSkip, limit StagedLimit) (err error) {
	began := time.Now()
	if v.rows, v.cut, err = v.db.StagedRead(ctx, v.read, skip, limit); err != nil {
		return err
	}
	v.readAt, v.readTook = time.Now(), time.Since(began)
	if len(v.rows) == 0 {
		return nil
	}
	parts := group(v.rows)
	if len(parts) > BatchPartitions {
		v.cut, v.sparse = true, len(parts) > len(v.rows)*9/10
	}
	// Another server may have given the ids of these rows, and the offsets below the watermarks, to
	// other messages.
	return v.run(pgdb.UnchangedSince(ctx, began), share(parts, BatchPartitions))
}

func (v *move) run(ctx context.Context, parts []*part) error {
	if err := v.describe(ctx, parts); err != nil {
		return err
	}
	var rest []*part
	for chunk := range slices.Chunk(v.withKeys(parts), CallPartitions) {
		left, err := v.storeAll(ctx, chunk)
		if err != nil {
			return err
		}
		rest = append(rest, left...)
	}
	for _, p := range rest {
		if err := v.storeAlone(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// withKeys returns the parts that this sweeper has the keys for, and postpones the others. A part ends before
// its first row that needs a missing key.
func (v *move) withKeys(parts []*part) []*part {
	type shardQueue struct {
		queueKey
		shard int16
	}
	postponed := map[shardQueue]bool{}
	return slices.DeleteFunc(parts, func(p *part) bool {
		if !p.queue.Writable {
			if k := (shardQueue{p.queueKey(), p.shard}); !postponed[k] {
				postponed[k] = true
				v.shards.postpone(p.shard, StagedSkip{Tenant: p.Tenant, Queue: p.Queue, WholeQueue: true})
			}
			return true
		}
		i := slices.IndexFunc(p.rows, func(r *StagedRow) bool {
			return r.KeyID != "" && (!v.Keys.Has(r.KeyID) || v.Keys.Current() == nil)
		})
		if i == 0 {
			v.postpone(p)
		} else if i > 0 {
			p.rows, p.take = p.rows[:i], i
		}
		return i == 0
	})
}

func (v *move) postpone(parts ...*part) {
	for _, p := range parts {
		v.shards.postpone(p.shard, p.skip())
	}
}

// storeAll stores parts in shared transactions, which do not wait for a partition (invariant
// no-head-of-line-blocking). It returns those that need a transaction of their own.
func (v *move) storeAll(ctx context.Context, parts []*part) (rest []*part, err error) {
	for len(parts) > 0 {
		var packed []*part
		for _, p := range parts {
			if v.pack(ctx, p) != nil {
				rest = append(rest, p)
			} else {
				packed = append(packed, p)
			}
		}
		if len(packed) == 0 {
			break
		}
		results, err := v.call(ctx, packed, false)
		if err != nil {
			left, err := v.divide(ctx, packed, err)
			return append(rest, left...), err
		}
		parts = nil
		for i, p := range packed {
			switch v.settle(ctx, p, results[i]); results[i].Status {
			case store.PushBusy:
				rest = append(rest, p)
			case store.PushDuplicate:
				parts = append(parts, p)
			}
		}
	}
	return rest, nil
}

// divide repeats a failed shared transaction in halves.
func (v *move) divide(ctx context.Context, parts []*part, cause error) (rest []*part, err error) {
	switch {
	case unreachable(cause):
		return nil, cause
	case sqlcall.Locked(cause) && parts[0].queueKey() == parts[len(parts)-1].queueKey():
		// The queue is being created or deleted, and each further attempt would wait as well.
		v.postpone(parts...)
		return nil, nil
	case len(parts) == 1:
		return parts, nil
	}
	for half := range slices.Chunk(parts, (len(parts)+1)/2) {
		left, err := v.storeAll(ctx, half)
		if err != nil {
			return nil, err
		}
		rest = append(rest, left...)
	}
	return rest, nil
}

// call stores the segments of packed parts. Once it is sent, a shutdown does not interrupt it.
func (v *move) call(ctx context.Context, parts []*part, wait bool) ([]store.PushVerdict, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	segs, refs := make([]store.PushSegment, len(parts)), make([][]StagedRef, len(parts))
	for i, p := range parts {
		segs[i], refs[i] = p.segment, make([]StagedRef, p.take)
		for j, r := range p.rows[:p.take] {
			refs[i][j] = r.StagedRef
		}
	}
	results, err := v.db.StagedMove(context.WithoutCancel(ctx), segs, refs, wait)
	if sqlcall.Ambiguous(err) { // a needless hint costs consumers one poll at worst
		for _, p := range parts {
			v.announce(p)
		}
	}
	return results, err
}

func (v *move) announce(p *part) {
	if p.segment.Count > 0 {
		v.Announce(p.Tenant, p.Queue, p.Partition.Partition, p.segment.Count)
	}
}

// settle applies the result of a part's segment.
func (v *move) settle(ctx context.Context, p *part, result store.PushVerdict) {
	switch result.Status {
	case PushStale:
		v.postpone(p)
	case store.PushDuplicate:
		if p.known == nil {
			p.known = map[string]bool{}
		}
		for _, d := range result.Dups {
			p.known[transactionID(p.messages[d.Index])] = true
		}
	case store.PushQueued:
		v.announce(p)
		v.Counters.Add(collector.Queue(p.Tenant, p.Queue), &collector.Counts{PushMessages: int64(p.segment.Count)})
		v.watermarks.Wrote(p.Partition, result.PartitionID, result.BaseOffset, result.CreatedAt, p.segment.Hashes)
		since := time.Since(v.readAt)
		for _, r := range p.messages {
			v.metrics.lateness.Record(ctx, max(r.Age+since, 0).Seconds())
		}
		moved, duplicates := len(p.messages), p.take-len(p.messages)
		v.metrics.moved.Add(ctx, int64(moved))
		v.metrics.duplicates.Add(ctx, int64(duplicates))
		v.report.Moved, v.report.Duplicates = v.report.Moved+moved, v.report.Duplicates+duplicates
		v.advance(p)
	}
}

// advance drops the rows of a part that have left the staging table.
func (v *move) advance(p *part) {
	p.rows = p.rows[p.take:]
	p.take = min(2*p.take, len(p.rows))
	v.shards.moved(p.shard, p.skip())
}

// unreachable reports whether a call failed for a reason that has nothing to do with its rows.
func unreachable(err error) bool {
	return sqlcall.Ambiguous(err) || sqlcall.NotSent(err) || errors.Is(err, pgdb.ErrPool) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// searchTime is the time after which a move stops looking for further bad rows in a partition, so
// that a partition with thousands of them does not delay the others.
const searchTime = 100 * time.Millisecond

// storeAlone stores a part in transactions of its own, which wait for the partition's lock. After a
// permanent error it tries half as many rows, and a single row that fails becomes a dead letter.
func (v *move) storeAlone(ctx context.Context, p *part) error {
	for began := time.Now(); len(p.rows) > 0; {
		err := v.pack(ctx, p)
		if err == nil {
			var results []store.PushVerdict
			if results, err = v.call(ctx, []*part{p}, !v.timedOut); err == nil {
				v.settle(ctx, p, results[0])
				switch results[0].Status {
				case store.PushBusy:
					v.postpone(p)
					return nil
				case PushStale:
					return nil
				}
				continue
			}
			if unreachable(err) || sqlcall.Classify(err) != sqlcall.Permanent {
				return v.postponeAfter(ctx, p, err)
			}
		}
		if p.take > 1 {
			p.take /= 2
			continue
		}
		stored, err := v.deadLetter(ctx, p, err)
		if err != nil {
			return v.postponeAfter(ctx, p, err)
		}
		if !stored || len(p.rows) > 0 && time.Since(began) > searchTime {
			v.postpone(p)
			return nil
		}
	}
	return nil
}

// postponeAfter postpones a part after an error that is not the fault of a row.
func (v *move) postponeAfter(ctx context.Context, p *part, err error) error {
	switch {
	case unreachable(err):
		return err
	case sqlcall.Locked(err):
		v.timedOut = true
	default:
		v.failed(ctx, err, p.logAttrs()...)
	}
	v.postpone(p)
	return nil
}

// deadLetter turns the first row of a part into a dead letter, which is encrypted if the message would
// have been. It returns false if another session has the row.
func (v *move) deadLetter(ctx context.Context, p *part, cause error) (bool, error) {
	r := p.rows[0]
	payload, keyID := r.Payload, r.KeyID // an envelope is kept as it is
	if key := v.key(p, r); key != nil && keyID == "" {
		payload, keyID = key.Seal(nil, payload), key.ID()
	}
	stored, err := v.db.StagedDeadLetter(ctx, r.StagedRef, payload, keyID, cause.Error())
	if err != nil || !stored {
		return false, err
	}
	v.metrics.deadLettered.Add(ctx, 1)
	v.report.DeadLettered++
	if left, ok := v.mayLog(&v.deadLetterLog); ok {
		v.Log.LogAttrs(ctx, slog.LevelWarn, "staged message was dead-lettered", append(p.logAttrs(), slog.Int(logging.KeyNotLogged, left), logging.Err(cause))...)
	}
	v.advance(p)
	return true, nil
}
