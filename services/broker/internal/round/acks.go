package round

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// ackWait is how long an ack that nothing waits for may wait for a round that starts anyway.
	ackWait = 10 * time.Millisecond
	// maxAcks limits the batches that one transaction acknowledges.
	maxAcks = 128
	// ackDeadline is how long a request retries, counted from its arrival. However long it has already waited, an aborted
	// transaction is retried for minRetry (invariant sqlstate-classes).
	ackDeadline = 10 * time.Second
	minRetry    = time.Second
)

// AckState is the outcome of acknowledging one batch.
type AckState int

// The values of AckState.
const (
	Committed AckState = iota // the cursor has moved and the lease has ended
	Rejected                  // the batch is not leased as given, or its cursor is locked; nothing changed
	Unknown                   // the database's response was lost
	Failed                    // the call failed and changed nothing
)

// AckResult is the outcome of one batch. Err is nil for Committed and Rejected. It is limits.ErrOverloaded if the
// request timed out while it waited for a round or a slot.
type AckResult struct {
	State AckState
	Err   error
	// Conflated and Skipped are as in store.AckOutcome.
	Conflated bool
	Skipped   int64
}

// ackRequest is the batches of one request, which share a round.
type ackRequest struct {
	rows  []store.AckRow
	span  trace.Span
	done  chan struct{}
	acked []store.BatchOutcome
	err   error
}

// ackQueue holds the requests that wait for a round.
type ackQueue struct {
	mu      sync.Mutex // protects the fields below; taken before Runner.mu
	waiting []*ackRequest
	rows    int
	due     bool        // they may start a round
	timer   *time.Timer // makes them due; nil if it is not running
}

// Ack commits the whole batches of one request, and returns a result for each. An error (limits.ErrOverloaded, or the
// context's) means that nothing was changed. Once the request is admitted, a client that disconnects does not stop it.
func (r *Runner) Ack(ctx context.Context, rows []store.AckRow) ([]AckResult, error) {
	leave, err := r.Admission.Enter(ctx, limits.ClassAck)
	if err != nil {
		return nil, err
	}
	defer leave()
	ctx, deadline := context.WithoutCancel(ctx), time.Now().Add(ackDeadline)

	if len(rows) <= maxAcks {
		runner := r
		if slices.ContainsFunc(rows, func(row store.AckRow) bool { return r.slow.partitions.Contains(row.PartitionID) }) {
			runner = r.slow.runner
		}
		a := runner.ackInRound(ctx, rows)
		if a.err == nil || errors.Is(a.err, limits.ErrOverloaded) || sqlcall.Ambiguous(a.err) {
			return resultsOf(len(rows), a.acked, a.err), nil
		}
	}
	var results []AckResult
	var calls dbcall.RetrySeries
	for some := range slices.Chunk(rows, maxAcks) {
		results = append(results, r.ackAlone(ctx, &calls, deadline, some)...)
	}
	return results, nil
}

// resultsOf converts the outcomes or the error of a transaction with n batches.
func resultsOf(n int, outcomes []store.BatchOutcome, err error) []AckResult {
	results := make([]AckResult, n)
	for i := range results {
		switch {
		case err == nil && outcomes[i].Committed:
			results[i] = AckResult{State: Committed, Conflated: outcomes[i].Conflated, Skipped: outcomes[i].Skipped}
		case err == nil:
			results[i] = AckResult{State: Rejected}
		case sqlcall.Ambiguous(err) && !errors.Is(err, limits.ErrOverloaded):
			results[i] = AckResult{State: Unknown, Err: err}
		default:
			results[i] = AckResult{State: Failed, Err: err}
		}
	}
	return results
}

// ackInRound waits until a round has dealt with the rows, or none has taken them in time.
func (r *Runner) ackInRound(ctx context.Context, rows []store.AckRow) *ackRequest {
	a, q := &ackRequest{rows: rows, span: dbcall.RecordedSpan(ctx), done: make(chan struct{})}, &r.acks
	urgent := slices.ContainsFunc(rows, func(row store.AckRow) bool { return !r.Drained(row.PartitionID, row.Group) })
	q.mu.Lock()
	q.waiting, q.rows = append(q.waiting, a), q.rows+len(rows)
	if urgent || q.rows >= Full {
		r.startAcks()
	} else if !q.due && q.timer == nil {
		q.timer = time.AfterFunc(ackWait, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			r.startAcks()
		})
	}
	q.mu.Unlock()

	select {
	case <-a.done:
	case <-r.Admission.Timeout():
		q.withdraw(a)
		<-a.done
	}
	return a
}

// startAcks asks for a round if acks are waiting. The caller holds r.acks.mu.
func (r *Runner) startAcks() {
	if q := &r.acks; len(q.waiting) > 0 {
		if q.due = true; q.rows >= Full {
			r.StartBeside()
		} else {
			r.Start()
		}
	}
}

func (q *ackQueue) withdraw(a *ackRequest) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.waiting, a); i >= 0 {
		q.waiting, q.rows = slices.Delete(q.waiting, i, i+1), q.rows-len(a.rows)
		a.err = limits.ErrOverloaded
		close(a.done)
	}
}

// takeAcks returns the requests of the next round. Unless it has other work, they must be due.
func (r *Runner) takeAcks(otherWork bool) (taken []*ackRequest) {
	q := &r.acks
	q.mu.Lock()
	defer q.mu.Unlock()
	if !otherWork && !q.due {
		return nil
	}
	n := 0
	for room := maxAcks; n < len(q.waiting) && len(q.waiting[n].rows) <= room; n++ {
		room -= len(q.waiting[n].rows)
		q.rows -= len(q.waiting[n].rows)
	}
	taken = slices.Clone(q.waiting[:n])
	if q.timer != nil {
		q.timer.Stop()
	}
	q.waiting, q.due, q.timer = slices.Delete(q.waiting, 0, n), false, nil
	r.startAcks()
	return taken
}

func finishAcks(acks []*ackRequest, acked []store.BatchOutcome, err error) {
	for _, a := range acks {
		if a.err = err; err == nil {
			a.acked, acked = acked[:len(a.rows)], acked[len(a.rows):]
		}
		close(a.done)
	}
}

// ackAlone commits rows in a transaction of their own, because they are too many for a round or theirs has failed. An error
// that one of several rows may have caused rejects them all, and the caller repeats them by hash.
func (r *Runner) ackAlone(ctx context.Context, calls *dbcall.RetrySeries, deadline time.Time, rows []store.AckRow) []AckResult {
	release, err := r.Admission.AcquireShared(ctx, limits.ClassAck)
	if err != nil {
		return resultsOf(len(rows), nil, err)
	}
	defer release()
	var outcomes []store.BatchOutcome
	err = calls.Do(ctx, time.Now().Add(max(time.Until(deadline), minRetry)), func(ctx context.Context) (err error) {
		began := time.Now()
		outcomes, err = r.Store.AckWhole(ctx, rows)
		r.Calls.Fired(ctx, dbcall.Ack, len(rows), time.Since(began))
		return err
	})
	if err == nil {
		r.Admission.Commit()
	} else if len(rows) > 1 && dbcall.Rejected(err) {
		return slices.Repeat([]AckResult{{State: Rejected}}, len(rows))
	}
	return resultsOf(len(rows), outcomes, err)
}
