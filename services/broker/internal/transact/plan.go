package transact

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// request is the state of one transaction. One goroutine owns it.
type request struct {
	*Service
	id        string // the id in the response, unrelated to the ids of messages
	req       wire.TxRequest
	tx        store.Transaction
	results   []wire.TxResult
	pushes    *produce.TxPushes
	acks      [][]int // for each entry of tx.Acks, the positions of its operations
	taken     []settle.Taken
	kvTimers  *kvTimerOps // nil if there are no key or timer operations
	rejection string      // set if an ack has an invalid partition id
	until     time.Time   // deadline for retries
	// unpackable is set if the payloads could not be encrypted after the database had asked for that.
	unpackable error
}

type ackKey struct {
	partition    uuid.UUID
	group, lease string
}

// plan turns the operations into segments and ack groups, in order of first appearance.
func (s *Service) plan(ctx context.Context, tenant uuid.UUID, sub string, req wire.TxRequest, r *kvTimerOps) (*request, error) {
	ids := make([]uuid.UUID, len(req.Ops)+1)
	if err := s.IDs.Fill(ids); err != nil {
		return nil, err
	}
	t := &request{
		until:   time.Now().Add(s.deadline),
		Service: s, id: ids[len(req.Ops)].String(), req: req,
		tx: store.Transaction{Tenant: tenant, Digests: req.Digests}, results: make([]wire.TxResult, len(req.Ops)), kvTimers: r,
	}
	t.pushes = produce.NewTxPushes(produce.TxDeps{Packer: s.Packer, Settings: s.Settings, Dedup: s.Dedup, Backlog: s.Backlog}, tenant, t.until)
	r.join(&t.tx, sub)
	if err := t.planPushes(ctx, sub, ids); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFailed, err)
	}
	t.planAcks()
	return t, nil
}

// planPushes groups the pushes by partition. If the queue has a dedup window, a transaction id that
// repeats within a partition is stored once, and its duplicates get the first message's id.
func (t *request) planPushes(ctx context.Context, sub string, ids []uuid.UUID) error {
	for i := range t.req.Ops {
		op := &t.req.Ops[i]
		if op.Kind != wire.TxPush {
			continue
		}
		m, err := t.pushes.Add(ctx, op, ids[i], sub)
		if err != nil {
			return err
		}
		t.results[i] = wire.TxResult{
			Op: wire.TxPush, TransactionID: m.TransactionID, MessageID: m.MessageID, QueueName: op.Push.Queue, Duplicate: m.Repeated,
		}
	}
	return nil
}

// pack builds the segments, and encrypts the messages and timers of the queues that ask for it.
// exact is as for queues.Settings.Key.
func (t *request) pack(ctx context.Context, exact bool) (err error) {
	ctx = pgdb.Until(ctx, t.until)
	if t.tx.Timers != nil {
		if t.tx.Timers, err = t.kvTimers.timers.Sealed(ctx, t.Settings, t.tx.Tenant, exact); err != nil {
			return err
		}
	}
	for i := range t.tx.Acks {
		settle.MarkSecret(ctx, t.Settings, t.Partitions, t.tx.Acks[i].PartitionID, t.tx.Acks[i].Failures)
	}
	return t.pushes.Pack(ctx, exact)
}

// planAcks combines the operations on one partition, group and lease into one ack. An operation
// without a lease id joins an ack that has one for the same cursor, because a separate ack would
// find that the first had already ended the lease.
func (t *request) planAcks() {
	byKey := make(map[ackKey]int)
	named := t.namedLeases()
	for i := range t.req.Ops {
		op := &t.req.Ops[i]
		if op.Kind != wire.TxAck {
			continue
		}
		t.results[i] = wire.TxResult{Op: wire.TxAck, TransactionID: op.Ack.TransactionID}
		id, err := queues.ParsePartitionID(op.Ack.PartitionID)
		if err != nil {
			t.rejection = fmt.Sprintf("QTXN ack references partition %q: %s; transaction rolled back", op.Ack.PartitionID, err)
			return
		}
		key := ackKey{id, op.Ack.Group, op.Ack.LeaseID}
		if key.lease == "" {
			key.lease = named[key]
		}
		n, ok := byKey[key]
		if !ok {
			n = len(t.tx.Acks)
			byKey[key] = n
			t.tx.Acks = append(t.tx.Acks, t.lease(store.TxAck{PartitionID: id, Group: op.Ack.Group}, key.lease))
			t.acks = append(t.acks, nil)
		}
		a := &t.tx.Acks[n]
		offset := store.NoOffset
		if op.Ack.HasOffset {
			offset = op.Ack.Offset
		}
		a.Offsets = store.AppendOffset(a.Offsets, len(a.Hashes), offset)
		a.Failures = settle.AppendFailure(a.Failures, len(a.Hashes), &op.Ack)
		a.Hashes = append(a.Hashes, segment.Hash(op.Ack.TransactionID))
		a.Statuses = append(a.Statuses, store.AckStatus(op.Ack.Status))
		t.acks[n] = append(t.acks[n], i)
	}
}

// namedLeases returns the first lease id that the operations give for each partition and group.
func (t *request) namedLeases() map[ackKey]string {
	named := make(map[ackKey]string)
	for i := range t.req.Ops {
		op := &t.req.Ops[i]
		if op.Kind != wire.TxAck || op.Ack.LeaseID == "" {
			continue
		}
		// planAcks rejects the transaction if the id is invalid.
		id, _ := queues.ParsePartitionID(op.Ack.PartitionID)
		if key := (ackKey{id, op.Ack.Group, ""}); named[key] == "" {
			named[key] = op.Ack.LeaseID
		}
	}
	return named
}

// lease sets the lease that an ack requires. That is the ack's own lease id, or else any of the
// request's required leases, which the database compares with the holder under the row lock. If
// there is neither, the lease is not checked.
func (t *request) lease(a store.TxAck, own string) store.TxAck {
	if own != "" {
		a.Worker = own
	} else {
		a.Workers = t.req.RequiredLeases
	}
	a.Old = t.Late.Known(leaseOf(&a))
	return a
}

// takeFullBatches converts each ack that completes exactly a batch delivered by this broker into a
// move of the cursor to the batch's end. For all other acks the registry forgets the batch, because
// it can no longer be acknowledged in one piece.
func (t *request) takeFullBatches() {
	for i, may := range t.mayBeFull() {
		a := &t.tx.Acks[i]
		if p, ok := t.Partitions.Get(a.PartitionID); ok && p.Tenant != t.tx.Tenant {
			continue // the database rejects the ack, and the owner keeps its batch
		}
		if may {
			if batch, ok := t.Registry.Take(a.PartitionID, a.Group, a.Worker, a.Hashes, a.Offsets); ok {
				a.Whole, a.End = true, batch.End
				t.taken = append(t.taken, batch)
				continue
			}
		}
		t.Registry.Forget(a.PartitionID, a.Group, a.Worker)
	}
}

// mayBeFull reports for each ack whether it has a lease id, completes all of its messages, and is
// the only ack on its cursor.
func (t *request) mayBeFull() []bool {
	cursors := make(map[store.CursorKey]int, len(t.tx.Acks))
	for i := range t.tx.Acks {
		cursors[cursorOf(&t.tx.Acks[i])]++
	}
	may := make([]bool, len(t.tx.Acks))
	for i := range may {
		a := &t.tx.Acks[i]
		may[i] = a.Worker != "" && completed(a) && cursors[cursorOf(a)] == 1
	}
	return may
}

func cursorOf(a *store.TxAck) store.CursorKey {
	return store.CursorKey{PartitionID: a.PartitionID, Group: a.Group}
}

func leaseOf(a *store.TxAck) settle.Lease {
	return settle.Lease{CursorKey: cursorOf(a), Worker: a.Worker}
}

func completed(a *store.TxAck) bool {
	return !slices.ContainsFunc(a.Statuses, func(s store.AckStatus) bool { return s != store.AckCompleted })
}

// byHash converts the full-batch acks back to acks by hash, and reports whether there were any. An
// ack by hash gives a more precise error.
func (t *request) byHash() bool {
	if len(t.taken) == 0 {
		return false
	}
	t.taken = nil
	acks := slices.Clone(t.tx.Acks) // a slice that was passed to the store must not change
	for i := range acks {
		acks[i].Whole, acks[i].End = false, 0
	}
	t.tx.Acks = acks
	return true
}

// putBack returns the batches of a transaction that did not commit to the registry.
func (t *request) putBack() {
	for _, batch := range t.taken {
		t.Registry.PutBack(batch)
	}
}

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
	t.DeadLetters.FileAll(ctx, time.Now().Add(deadLetterTimeout), messages, func(i int, rejection settle.Rejection, err error) {
		p := &messages[i]
		switch {
		case err != nil:
			t.Logger.WarnContext(ctx, "could not store the dead letter of a transaction; the next pop tries again",
				slog.String(logging.KeyPartitionID, p.PartitionID.String()), slog.String(logging.KeyGroup, p.Group),
				slog.Int64(logging.KeyOffset, p.Offset), logging.Err(err))
		case rejection.None(): // otherwise a pop has stored it first, or the message is gone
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
