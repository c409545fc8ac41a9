package transact

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/ack"
	"github.com/queenmq/queen/services/broker/internal/engine/deadletter"
)

// complete does the work that follows a commit. It announces timers, stores dead letters, records
// the effect of each ack in the results, and announces ended leases and new messages.
func (t *request) complete(ctx context.Context, out *store.TransactionResult) {
	if next := out.Timers.Next; !next.IsZero() {
		t.Announcer.TimerDue(next, t.kvTimers.soonest())
	}
	deadline := time.Now().Add(deadLetterTimeout)
	for n := range out.Acks {
		a, done := &t.tx.Acks[n], &out.Acks[n]
		if done.DLQ {
			head := out.Effects[n].Head()
			done.Released = t.file(ctx, deadline, n, head, done)
			r := &t.results[t.acks[n][head]]
			r.DLQ, r.Unapplied = done.Released, !done.Released
		}
		if done.Released {
			t.Late.Forget(leaseOf(a))
			t.Registry.Released(a.PartitionID, a.Group, a.Worker)
		} else {
			done.Conflated, done.Skipped = false, 0 // without its dead letter, the cursor has not moved
		}
		for k, i := range t.acks[n] {
			r, effect := &t.results[i], out.Effects[n].Of(k)
			r.Unapplied, r.AckConsequence = r.Unapplied || effect == store.EffectUnapplied, ack.Consequence(done, effect)
		}
		ack.Announce(t.Announcer, t.tx.Tenant, cursorOf(a), done, completed(a))
	}
	t.pushes.Announce(t.Announcer.Wake)
}

// file stores one dead letter and reports whether it succeeded. If not, the lease expires, the
// message is redelivered, and its next negative ack dead-letters it again.
func (t *request) file(ctx context.Context, deadline time.Time, n, head int, out *store.AckOutcome) bool {
	a := &t.tx.Acks[n]
	p := deadletter.Poison{
		PartitionID: a.PartitionID, Group: a.Group, Worker: out.Worker, Offset: out.Offset,
		Reason: deadletter.Reason(len(t.acks[n]), head, func(k int) *wire.AckItem { return &t.req.Ops[t.acks[n][k]].Ack }),
	}
	rejection, err := t.DeadLetters.File(ctx, deadline, p)
	place := []any{
		slog.String(logging.KeyPartitionID, a.PartitionID.String()),
		slog.String(logging.KeyGroup, a.Group), slog.Int64(logging.KeyOffset, out.Offset),
	}
	switch {
	case err != nil:
		t.Logger.ErrorContext(ctx, "storing a dead letter failed", append(place, logging.Err(err))...)
	case rejection != "": // the partition or the lease is gone; if the message still exists, it is redelivered
		t.Logger.WarnContext(ctx, "dead letter was rejected", append(place, slog.String(logging.KeyReason, rejection))...)
	}
	if rejection == "" && err == nil {
		t.Counters.DeadLettered()
		return true
	}
	return false
}

func (t *request) committed(out *store.TransactionResult) (wire.TxResponse, error) {
	kvTimers, err := t.kvTimers.results(len(t.results), out)
	if err != nil {
		return wire.TxResponse{}, fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return wire.TxResponse{TransactionID: t.id, Success: true, Results: t.results, Riders: kvTimers}, nil
}

func (t *request) rejected(reason, text string) wire.TxResponse {
	return wire.TxResponse{TransactionID: t.id, Reason: reason, Error: text}
}
