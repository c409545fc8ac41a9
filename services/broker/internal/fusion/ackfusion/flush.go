package ackfusion

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/attribute"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/fusion"
)

// minRetry is how long an aborted transaction is retried, however long its acks have already
// waited (invariant sqlstate-classes).
const minRetry = time.Second

// rowsKey is the span attribute for the number of cursors that a flush moves.
const rowsKey = attribute.Key("queen.rows")

// flush commits a batch of acks in one transaction. An ack whose cursor is locked, or that
// may have caused a permanent error, is repeated in a transaction of its own.
func (f *Fuser) flush(batch []*waiter) {
	rows, waiters := merge(batch)
	out, err := f.commit(batch, rows)
	switch {
	case err == nil:
		for i := range out {
			switch {
			case out[i].OK:
				fusion.FinishAll(waiters[i], committed(&out[i]), nil)
			case out[i].Error == store.AckBusy:
				go f.flushAlone(waiters[i])
			default:
				fusion.FinishAll(waiters[i], Result{State: Rejected}, nil)
			}
		}
	case errors.Is(err, store.ErrLocked):
		fusion.FinishAll(batch, Result{State: Rejected}, nil)
	case store.Ambiguous(err):
		fusion.FinishAll(batch, Result{State: Unknown, Err: err}, nil)
	case len(rows) > 1 && store.Classify(err) == store.Permanent:
		for _, same := range waiters {
			go f.flushAlone(same)
		}
	default:
		fusion.FinishAll(batch, Result{}, err)
	}
}

// flushAlone commits the acks of one row beside the batches, which must not wait for it.
func (f *Fuser) flushAlone(same []*waiter) {
	release, err := f.acquire()
	if err != nil {
		fusion.FinishAll(same, Result{}, err)
		return
	}
	defer release()
	f.flush(same)
}

// merge turns acks of the same partition, group and lease into one row with the largest end.
// Acks that name their messages by hash stay apart, because each needs its own result.
func merge(batch []*waiter) (rows []store.AckRow, waiters [][]*waiter) {
	type lease struct {
		partition     uuid.UUID
		group, worker string
	}
	at := make(map[lease]int, len(batch))
	rows, waiters = make([]store.AckRow, 0, len(batch)), make([][]*waiter, 0, len(batch))
	for n, w := range batch {
		if w.In.Hashes == nil {
			key := lease{w.In.PartitionID, w.In.Group, w.In.Worker}
			if i, ok := at[key]; ok {
				if w.In.End > rows[i].End {
					rows[i] = w.In
				}
				waiters[i] = append(waiters[i], w)
				continue
			}
			at[key] = len(rows)
		}
		rows, waiters = append(rows, w.In), append(waiters, batch[n:n+1:n+1])
	}
	return rows, waiters
}

// commit moves the cursors. A single row waits briefly for its lock; several skip locked cursors.
func (f *Fuser) commit(batch []*waiter, rows []store.AckRow) (out []store.AckOutcome, err error) {
	ctx, span := fusion.StartSpan(context.Background(), "ack flush", batch)
	defer span.End()
	if span.IsRecording() {
		span.SetAttributes(rowsKey.Int(len(rows)))
	}
	if len(rows) == 1 {
		ctx = store.WithCursorWait(ctx, dbcall.CursorWait)
	}
	oldest := slices.MinFunc(batch, func(a, b *waiter) int { return a.Since.Compare(b.Since) })
	left := max(f.cfg.Deadline-time.Since(oldest.Since), min(f.cfg.Deadline, minRetry))
	err = dbcall.Retry(ctx, time.Now().Add(left), func(ctx context.Context) (err error) {
		began := time.Now()
		out, err = f.Store.AckWhole(ctx, rows, len(rows) == 1)
		f.Batches.Fired(ctx, dbcall.Ack, len(rows), time.Since(began))
		return err
	})
	dbcall.FailSpan(ctx, err)
	if err == nil {
		f.Admission.Commit()
		f.metrics.committed(ctx, len(rows))
	}
	return out, err
}
