package round

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Round is one transaction. The goroutine that runs it holds an admission slot.
type Round struct {
	runner    *Runner
	pushes    int // that arrived for it
	committed bool
	detached  atomic.Bool
	claimedBy map[uuid.UUID][]string
}

// Claim is the part of a round that serves one pop.
type Claim struct {
	store.Pop
	Queue      string
	Partitions []string   // the candidates
	OnlyPushes bool       // they are probably empty but for the round's pushes
	Span       trace.Span // of the request; may be nil
	// Done is called once, on the goroutine of the round. It must not block.
	Done func(err error)

	// Result is set unless there is an error or the claim was declined.
	Result   store.PopResult
	Declined Declined
}

// Declined is the reason why a claim must be made alone.
type Declined uint8

// The reasons. The zero value means that the claim was made.
const (
	ForCandidate Declined = iota + 1 // a candidate is not ordinary, or the messages are too large
	ForGroup                         // the queue, the group or the tenant is not ordinary
)

// Work is what one transaction writes, and its results.
type Work struct {
	Segments []store.PushSegment // of distinct partitions
	Verdicts []store.PushVerdict
	Acks     []store.AckRow
	Acked    []store.BatchOutcome
	Claims   []*Claim
}

// Commit writes the segments together with the pending acks and claims, and returns the results of the segments. One whose
// partition is locked or gone, or that would be rejected, is reported as busy. spans has those of the pushes. Call Commit at most once.
//
// Unless every segment was stored, the next round starts without waiting for the caller to deal with that.
func (t *Round) Commit(ctx context.Context, segments []store.PushSegment, spans *dbcall.SpanSet) ([]store.PushVerdict, error) {
	r := t.runner
	t.committed = true
	w := &Work{Segments: segments, Claims: r.TakeClaims(r, segments)}
	acks := r.takeAcks(len(w.Segments)+len(w.Claims) > 0)
	for _, a := range acks {
		w.Acks = append(w.Acks, a.rows...)
		spans.Add(a.span)
	}
	for _, c := range w.Claims {
		spans.Add(c.Span)
	}
	if len(w.Segments)+len(w.Acks)+len(w.Claims) == 0 {
		return nil, nil
	}

	began := time.Now()
	err := r.commit(ctx, w, spans)
	if len(segments) > 0 {
		r.load.record(t.pushes, time.Since(began))
	}
	t.finishClaims(w, err)
	finishAcks(acks, w.Acked, err)
	if err != nil || slices.ContainsFunc(w.Verdicts, func(v store.PushVerdict) bool { return v.Status != store.PushQueued }) {
		t.Detach()
	}
	if dbcall.Rejected(err) && len(w.Acks)+len(w.Claims) > 0 {
		// The cause may lie in another part, so the pushes must not take the error for their own.
		err = abortedBy(err)
	}
	return w.Verdicts, err
}

// commit makes the call, in a span of its own.
func (r *Runner) commit(ctx context.Context, w *Work, spans *dbcall.SpanSet) error {
	ctx, span := spans.Start(ctx, "round")
	defer span.End()
	began := time.Now()
	err := r.Store.Commit(ctx, w)
	dbcall.FailSpan(ctx, err)
	if err == nil {
		r.Admission.Commit()
		r.observe(w)
	}
	r.record(ctx, w, time.Since(began), err)
	return err
}

func (t *Round) finishClaims(w *Work, err error) {
	if err == nil && len(w.Segments) > 0 && len(w.Claims) > 0 {
		t.claimedBy = make(map[uuid.UUID][]string)
	}
	for _, c := range w.Claims {
		for i := 0; t.claimedBy != nil && i < len(c.Result.Claimed); i++ {
			id := c.Result.Claimed[i].PartitionID
			t.claimedBy[id] = append(t.claimedBy[id], c.Group)
		}
		c.Done(err)
	}
}

// Runner returns the Runner whose work the round takes.
func (t *Round) Runner() *Runner { return t.runner }

// ClaimedBy returns the groups that claimed from a partition after the round's pushes, and so know of those.
func (t *Round) ClaimedBy(partition uuid.UUID) []string { return t.claimedBy[partition] }

// Detach lets the next round start although this one has not ended. It may be called again, from any goroutine.
func (t *Round) Detach() {
	if t.detached.CompareAndSwap(false, true) && t.runner.end() {
		go t.runner.run()
	}
}
