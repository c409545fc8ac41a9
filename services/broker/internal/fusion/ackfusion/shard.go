package ackfusion

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

type key struct {
	partition     uuid.UUID
	group, worker string
}

// row is one cursor move that requests wait for. verdict is set before done is
// closed.
type row struct {
	batch  store.AckRow
	since  time.Time
	spans  []trace.Span // of the recorded requests that wait for it
	done   chan struct{}
	result Result
}

func (r *row) key() key { return key{r.batch.PartitionID, r.batch.Group, r.batch.Worker} }

func (r *row) settle(v Result) {
	r.result = v
	close(r.done)
}

// shard is the state of some partitions.
type shard struct {
	*Fuser

	mu      sync.Mutex
	queue   []*row       // in order of arrival
	waiting map[key]*row // those of them that others may be folded into
	flying  bool         // a flight gathers rows, or is under way and not stuck
	flight  uint64       // which one
}

// add puts a row among those that wait, or returns the one that it is folded into, and
// tells whether the caller has to lead a flight.
func (s *shard) add(r *row) (_ *row, lead bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.batch.Hashes == nil { // other hashes under the same lease deserve another verdict
		if twin := s.waiting[r.key()]; twin != nil {
			if r.batch.End > twin.batch.End {
				twin.batch = r.batch
			}
			twin.spans = append(twin.spans, r.spans...)
			return twin, false
		}
		s.waiting[r.key()] = r
	}
	s.queue = append(s.queue, r)
	lead, s.flying = !s.flying, true
	return r, lead
}

// withdraw takes a row back that no flight has taken.
func (s *shard) withdraw(r *row) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.queue, r)
	if i < 0 {
		return
	}
	delete(s.waiting, r.key())
	s.queue = slices.Delete(s.queue, i, i+1)
	r.settle(Result{State: Failed, Err: ErrOverloaded})
}

// take starts a flight with the rows that have waited longest.
func (s *shard) take() (rows []*row, flight uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := min(len(s.queue), s.cfg.MaxRows)
	rows = s.queue[:n:n]
	if s.queue = s.queue[n:]; len(s.queue) == 0 {
		s.queue = nil // lets go of the array
	}
	for _, r := range rows {
		delete(s.waiting, r.key())
	}
	s.flight++
	return rows, s.flight
}

// land ends a flight that was not stuck, and tells whether another one is to
// follow.
func (s *shard) land(flight uint64) (more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flight != flight || !s.flying {
		return false
	}
	s.flight++
	s.flying = len(s.queue) > 0
	return s.flying
}

// lead flies until nothing waits.
func (s *shard) lead(ctx context.Context) {
	for s.fly(ctx) {
		continue
	}
}

// fly makes one flight, and tells whether the caller is to make another one.
func (s *shard) fly(ctx context.Context) (more bool) {
	release, err := s.Admission.AcquireShared(ctx, admission.Ack)
	rows, flight := s.take()
	if err != nil {
		settle(rows, Result{State: Failed, Err: err})
		return s.land(flight)
	}
	defer release()
	stuck := time.AfterFunc(stuckTicks*s.cfg.Hold, func() {
		if s.land(flight) {
			s.lead(ctx)
		}
	})
	s.commit(ctx, rows)
	stuck.Stop()
	return s.land(flight)
}

// commit gives rows their verdicts. Those of a bundle that need a flight of their
// own get it.
func (s *shard) commit(ctx context.Context, rows []*row) {
	if len(rows) == 0 { // all were withdrawn
		return
	}
	out, err := s.call(ctx, rows)
	switch {
	case err == nil:
		for i, r := range rows {
			s.conclude(ctx, r, &out[i])
		}
	case store.Ambiguous(err):
		settle(rows, Result{State: Unknown, Err: err})
	case len(rows) > 1 && store.Classify(err) == store.Permanent:
		for _, r := range rows {
			go s.alone(ctx, r)
		}
	default:
		settle(rows, Result{State: Failed, Err: err})
	}
}

// call moves the cursors.
func (s *shard) call(ctx context.Context, rows []*row) (out []store.AckOutcome, err error) {
	moves := movesOf(rows)
	ctx, span := startFlush(ctx, rows)
	defer span.End()
	err = dbcall.Retry(ctx, s.deadline(rows), func(ctx context.Context) error {
		var err error
		began := time.Now()
		out, err = s.Store.AckWhole(ctx, moves, len(rows) == 1)
		s.Batches.Fired(ctx, dbcall.Ack, len(moves), time.Since(began))
		return err
	})
	dbcall.FailSpan(ctx, err)
	if err == nil {
		s.Admission.Commit()
		s.metrics.committed(ctx, len(rows))
	}
	return out, err
}

// leastRetry is how long a flight may be repeated however long its rows have waited: a
// transaction that was aborted is tried again (design rule 10).
const leastRetry = time.Second

// deadline is that of the row that has waited longest: the wait for a flight counts.
func (s *shard) deadline(rows []*row) time.Time {
	oldest := slices.MinFunc(rows, func(a, b *row) int { return a.since.Compare(b.since) })
	return time.Now().Add(max(s.cfg.Deadline-time.Since(oldest.since), min(s.cfg.Deadline, leastRetry)))
}

func movesOf(rows []*row) []store.AckRow {
	moves := make([]store.AckRow, len(rows))
	for i, r := range rows {
		moves[i] = r.batch
	}
	return moves
}

// rowsKey is the attribute of how many cursors a flush moves.
const rowsKey = attribute.Key("queen.rows")

// startFlush begins the span of a transaction.
func startFlush(ctx context.Context, rows []*row) (context.Context, trace.Span) {
	var requests dbcall.SpanSet
	for _, r := range rows {
		for _, span := range r.spans {
			requests.Add(span)
		}
	}
	ctx, span := requests.Start(ctx, "ack flush")
	if span.IsRecording() {
		span.SetAttributes(rowsKey.Int(len(rows)))
	}
	return ctx, span
}

func (s *shard) conclude(ctx context.Context, r *row, out *store.AckOutcome) {
	switch {
	case out.OK:
		r.settle(Result{State: Committed})
	case out.Error == store.AckBusy:
		go s.alone(ctx, r)
	default:
		r.settle(Result{State: Rejected})
	}
}

// alone flies a row that must not hold up others.
func (s *shard) alone(ctx context.Context, r *row) {
	release, err := s.Admission.AcquireShared(ctx, admission.Ack)
	if err != nil {
		r.settle(Result{State: Failed, Err: err})
		return
	}
	defer release()
	s.commit(ctx, []*row{r})
}

func settle(rows []*row, v Result) {
	for _, r := range rows {
		r.settle(v)
	}
}
