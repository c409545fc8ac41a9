package transact

import (
	"slices"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/engine/ack"
)

// takeFullBatches converts each ack that completes exactly a batch delivered by this broker into a
// move of the cursor to the batch's end. For all other acks the registry forgets the batch, because
// it can no longer be acknowledged in one piece.
func (b *request) takeFullBatches() {
	for i, may := range b.mayBeFull() {
		a := &b.tx.Acks[i]
		if may {
			if batch, ok := b.Registry.Take(a.PartitionID, a.Group, a.Worker, a.Hashes, a.Offsets); ok {
				a.Whole, a.End = true, batch.End
				b.taken = append(b.taken, batch)
				continue
			}
		}
		b.Registry.Forget(a.PartitionID, a.Group, a.Worker)
	}
}

// mayBeFull reports for each ack whether it has a lease id, completes all of its messages, and is
// the only ack on its cursor.
func (b *request) mayBeFull() []bool {
	cursors := make(map[store.CursorKey]int, len(b.tx.Acks))
	for i := range b.tx.Acks {
		cursors[cursorOf(&b.tx.Acks[i])]++
	}
	may := make([]bool, len(b.tx.Acks))
	for i := range may {
		a := &b.tx.Acks[i]
		may[i] = a.Worker != "" && completed(a) && cursors[cursorOf(a)] == 1
	}
	return may
}

func cursorOf(a *store.TxAck) store.CursorKey {
	return store.CursorKey{PartitionID: a.PartitionID, Group: a.Group}
}

func leaseOf(a *store.TxAck) ack.Lease {
	return ack.Lease{CursorKey: cursorOf(a), Worker: a.Worker}
}

func completed(a *store.TxAck) bool {
	return !slices.ContainsFunc(a.Statuses, func(s store.AckStatus) bool { return s != store.AckCompleted })
}

// byHash converts the full-batch acks back to acks by hash, and reports whether there were any. An
// ack by hash may succeed where the other form was rejected, and otherwise gives a more precise
// error.
func (b *request) byHash() bool {
	if len(b.taken) == 0 {
		return false
	}
	b.taken = nil
	acks := slices.Clone(b.tx.Acks) // a slice that was passed to the store must not change
	for i := range acks {
		acks[i].Whole, acks[i].End = false, 0
	}
	b.tx.Acks = acks
	return true
}

// putBack returns the batches of a transaction that did not commit to the registry.
func (b *request) putBack() {
	for _, t := range b.taken {
		b.Registry.PutBack(t)
	}
}
