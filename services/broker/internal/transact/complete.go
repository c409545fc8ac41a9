package transact

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/settle"
)

// complete does the work that follows a commit. It announces timers, stores dead letters, records
// the effect of each ack in the results, and announces ended leases and new messages.
func (t *request) complete(ctx context.Context, out *store.TransactionResult) {
	if next := out.Timers.Next; !next.IsZero() {
		t.Announcer.TimerDue(next, t.kvTimers.soonest())
	}
	t.storeDeadLetters(ctx, out)
	for n := range out.Acks {
		a, done := &t.tx.Acks[n], &out.Acks[n]
		if done.DLQ {
			t.results[t.acks[n][out.Effects[n].Head()]].DLQ, done.Released = true, true
		}
		if done.Released {
			t.Late.Forget(leaseOf(a))
			t.Registry.Released(a.PartitionID, a.Group, a.Worker)
		}
		for k, i := range t.acks[n] {
			r, effect := &t.results[i], out.Effects[n].Of(k)
			r.Unapplied, r.AckConsequence = effect == store.EffectUnapplied, settle.Consequence(done, effect)
		}
		settle.Announce(t.Announcer, t.tx.Tenant, cursorOf(a), a.Worker, done, completed(a))
	}
	t.pushes.Announce(t.Announcer.Wake)
}

// storeDeadLetters stores the dead letters of the acks. The transaction has given their messages up, so
// the next pop of the partition stores any that fails here.
func (t *request) storeDeadLetters(ctx context.Context, out *store.TransactionResult) {
	var messages []settle.Poison
	for n := range out.Acks {
		if a, done := &t.tx.Acks[n], &out.Acks[n]; done.DLQ {
			messages = append(messages, settle.Poison{
				PartitionID: a.PartitionID, Group: a.Group, Worker: done.Worker, Offset: done.Offset,
				Reason: settle.DeadLetterReason(len(t.acks[n]), out.Effects[n].Head(), func(k int) *wire.AckItem { return &t.req.Ops[t.acks[n][k]].Ack }),
			})
		}
	}
	t.DeadLetters.FileAll(ctx, time.Now().Add(deadLetterTimeout), messages, func(i int, rejection string, err error) {
		p := &messages[i]
		switch {
		case err != nil:
			t.Logger.WarnContext(ctx, "could not store the dead letter of a transaction; the next pop tries again",
				slog.String(logging.KeyPartitionID, p.PartitionID.String()), slog.String(logging.KeyGroup, p.Group),
				slog.Int64(logging.KeyOffset, p.Offset), logging.Err(err))
		case rejection == "": // otherwise a pop has stored it first, or the message is gone
			t.Counters.DeadLettered()
		}
	})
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
