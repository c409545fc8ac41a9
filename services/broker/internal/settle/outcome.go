package settle

import (
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/signal"
)

// This file converts between the store's and the client's view of an ack. Transactions use it too.

// Announcer is notified when a lease or a wait ends.
type Announcer interface {
	Released(tenant, partition uuid.UUID, group, lease, queue, name string, full bool)
	Held(tenant, partition uuid.UUID, group, queue, name string, wait time.Duration)
}

// Announce reports what an ack did to its partition, if it ended a lease or a wait. full is true if
// every item was completed.
func Announce(a Announcer, tenant uuid.UUID, at store.CursorKey, lease string, out *store.AckOutcome, full bool) {
	switch {
	case out.Halted:
		a.Held(tenant, at.PartitionID, at.Group, out.Queue, out.Partition, signal.NoEnd)
	case out.Delay > 0:
		a.Held(tenant, at.PartitionID, at.Group, out.Queue, out.Partition, out.Delay)
	case out.Released || out.WaitEnded:
		a.Released(tenant, at.PartitionID, at.Group, lease, "", "", full && out.Released && !out.DLQ && !out.Dropped)
	}
}

// AppendFailure adds the failure of the item at position n to those of the items before it. The
// list stays nil until an item that is not completed has an error text or a delay.
func AppendFailure(failures []store.AckFailure, n int, it *wire.AckItem) []store.AckFailure {
	var f store.AckFailure
	if it.Status != wire.AckCompleted {
		f = store.AckFailure{Error: it.Error, Delay: time.Duration(it.DelayMs) * time.Millisecond, HasDelay: it.HasDelay}
	}
	if failures == nil && f == (store.AckFailure{}) {
		return nil
	}
	return append(append(failures, make([]store.AckFailure, n-len(failures))...), f)
}

// Consequence returns what the result of an item with the given effect says about its partition.
func Consequence(out *store.AckOutcome, effect store.AckEffect) (c wire.AckConsequence) {
	if effect == store.EffectHead {
		c.Halted, c.DelayMs = out.Halted, out.Delay.Milliseconds()
	}
	if effect == store.EffectHead || effect == store.EffectApplied {
		c.Conflated, c.Skipped = out.Conflated, out.Skipped
	}
	return c
}
