package transact

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/deadletter"
)

// complete does the work that follows a commit. It announces timers, stores dead letters, records
// the effect of each ack in the results, and announces ended leases and new messages.
func (b *request) complete(ctx context.Context, out *store.TransactionResult) {
	if next := out.Timers.Next; !next.IsZero() {
		b.Announcer.TimerDue(next, b.kvTimers.soonest())
	}
	acks, deadline := out.Acks, time.Now().Add(deadLetterTimeout)
	for n := range acks {
		released := acks[n].Released
		for k, i := range b.acks[n] {
			b.results[i].Unapplied = out.Effects[n].Of(k) == store.EffectUnapplied
		}
		if acks[n].DLQ {
			head := out.Effects[n].Head()
			released = b.file(ctx, deadline, n, head, &acks[n])
			r := &b.results[b.acks[n][head]]
			r.DLQ, r.Unapplied = released, !released
		}
		if a := &b.tx.Acks[n]; released {
			b.Late.Forget(leaseOf(a))
			b.Registry.Released(a.PartitionID, a.Group, a.Worker)
			b.Announcer.Released(b.tx.Tenant, a.PartitionID, a.Group, "", "",
				!acks[n].DLQ && !acks[n].Dropped && completed(a))
		}
	}
	for i := range b.tx.Pushes {
		b.Announcer.Wake(b.tx.Tenant, b.tx.Pushes[i].Queue, b.tx.Pushes[i].Partition)
	}
}

// file stores one dead letter and reports whether it succeeded. If not, the lease expires, the
// message is redelivered, and its next negative ack dead-letters it again.
func (b *request) file(ctx context.Context, deadline time.Time, n, head int, out *store.AckOutcome) bool {
	a := &b.tx.Acks[n]
	p := deadletter.Poison{
		PartitionID: a.PartitionID, Group: a.Group, Worker: out.Worker, Offset: out.Offset,
		Reason: deadletter.Reason(len(b.acks[n]), head, func(k int) *wire.AckItem { return &b.req.Ops[b.acks[n][k]].Ack }),
	}
	rejection, err := b.Letters.File(ctx, deadline, p)
	place := []any{
		slog.String(logging.KeyPartitionID, a.PartitionID.String()),
		slog.String(logging.KeyGroup, a.Group), slog.Int64(logging.KeyOffset, out.Offset),
	}
	switch {
	case err != nil:
		b.Logger.ErrorContext(ctx, "dead-letter hand-off failed", append(place, logging.Err(err))...)
	case rejection != "": // the partition or the lease is gone; if the message still exists, it is redelivered
		b.Logger.WarnContext(ctx, "dead-letter hand-off was refused", append(place, slog.String(logging.KeyReason, rejection))...)
	}
	if rejection == "" && err == nil {
		b.Counters.DeadLettered()
		return true
	}
	return false
}

func (b *request) committed(out *store.TransactionResult) (wire.TxResponse, error) {
	kvTimers, err := b.kvTimers.results(len(b.results), out)
	if err != nil {
		return wire.TxResponse{}, fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return wire.TxResponse{TransactionID: b.id, Success: true, Results: b.results, Riders: kvTimers}, nil
}

func (b *request) rejected(reason, text string) wire.TxResponse {
	return wire.TxResponse{TransactionID: b.id, Reason: reason, Error: text}
}
