package transact

import (
	"slices"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/settle"
)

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
