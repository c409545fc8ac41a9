package signal

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/wire"
)

// Local applies local and remote announcements to this process. Only HotList and Waker are required.
type Local struct {
	HotList    HotList
	Waker      Waker
	Partitions *queues.Partitions
	// Caches hold per-queue state that a configuration change invalidates.
	Caches []QueueCache
	// Switches hold the operator's switches, such as maintenance mode.
	Switches []Switches
	// Progress is told that a cursor of a group may have moved or stopped. The partition is zero if it is unknown. It must not block.
	Progress func(tenant, partition uuid.UUID, group string)
}

func (l *Local) progress(tenant, partition uuid.UUID, group string) {
	if l.Progress != nil {
		l.Progress(tenant, partition, group)
	}
}

// HotList tracks the partitions that may have messages. It wakes the waiting pops of the partitions
// that it makes ready.
type HotList interface {
	// Mark marks a partition in every group except those in claimedBy.
	Mark(tenant uuid.UUID, queue, partition string, count int, claimedBy ...string)
	// MarkGroup marks a partition in one group.
	MarkGroup(tenant uuid.UUID, queue, partition, group string)
	// Hold parks a partition in one group for wait, or without an end if wait is negative.
	Hold(tenant uuid.UUID, queue, partition, group string, wait time.Duration)
	// Repair rescans the ring of a group whose cursors have moved, and DropGroup removes it.
	Repair(ctx context.Context, tenant uuid.UUID, queue, group string) error
	DropGroup(tenant uuid.UUID, queue, group string)
	// Promote unparks a partition after a group's lease ended.
	Promote(partition uuid.UUID, group string, lease hotlist.LeaseTag)
	// Refund takes the messages after an offset out of the turns of their share.
	Refund(partition uuid.UUID, group string, offset int64)
	// Changed invalidates the settings of a queue, and DropQueue removes the queue.
	Changed(tenant uuid.UUID, queue string)
	DropQueue(tenant uuid.UUID, queue string)
}

// Waker wakes the pops that wait in this process.
type Waker interface {
	Wake(tenant uuid.UUID, queue, partition string)
	// FreePinned wakes only the pops that do not use the hot list.
	FreePinned(tenant uuid.UUID, queue, partition, group string)
	// Unblock wakes the pops of one group, including those that know their partition to be held.
	Unblock(tenant uuid.UUID, queue, partition, group string)
}

// QueueCache is a cache that drops its entries for a queue when the queue changes.
type QueueCache interface {
	QueueChanged(tenant uuid.UUID, queue string, deleted bool)
}

// Switches is a set of switches that is reloaded from the database periodically and on Kick.
type Switches interface{ Kick() }

// Pushed handles messages that this process or a peer has stored. claimedBy lists the groups that claimed from the
// partition in the same transaction. If queue is empty, only discovery pops are woken.
func (l *Local) Pushed(tenant uuid.UUID, queue, partition string, count int, claimedBy ...string) {
	if queue != "" {
		l.HotList.Mark(tenant, queue, partition, count, claimedBy...)
		return
	}
	l.Waker.Wake(tenant, queue, partition)
}

// Stopped handles a lease that has ended at an offset before its last. Peers are not told, because acks are forwarded
// to the broker that made the claim.
func (l *Local) Stopped(partition uuid.UUID, group string, offset int64) {
	l.HotList.Refund(partition, group, offset)
}

// Released wakes the pops that a lease was blocking. The hot list cannot do this alone, because
// it does not track partitions that are only popped by name.
func (l *Local) Released(r Release) {
	r.PartitionID = wire.LogOf(r.PartitionID)
	l.progress(r.Tenant, r.PartitionID, r.Group)
	r.Queue, r.Partition = l.names(r.Tenant, r.PartitionID, r.Queue, r.Partition)
	l.promote(r)
	if r.Queue != "" || r.Partition != "" {
		l.Waker.FreePinned(r.Tenant, r.Queue, r.Partition, r.Group)
	}
}

// promote unparks a partition without waiting for the lease's expiry. If the whole batch was
// settled, the hot list decides whether messages remain. Otherwise some do remain, and the
// partition must be marked first. That needs its name, so a partition without one stays parked
// until it is due.
func (l *Local) promote(r Release) {
	if !r.Full {
		if r.Queue == "" || r.Partition == "" {
			return
		}
		l.HotList.MarkGroup(r.Tenant, r.Queue, r.Partition, r.Group)
	}
	l.HotList.Promote(r.PartitionID, r.Group, r.Lease)
}

// names returns the given queue and partition names, or the cached ones if the queue is unknown.
func (l *Local) names(tenant, id uuid.UUID, queue, partition string) (string, string) {
	if l.Partitions == nil || queue != "" {
		return queue, partition
	}
	if cached, ok := l.Partitions.Get(id); ok && cached.Tenant == tenant {
		return cached.Queue, cached.Partition
	}
	return queue, partition
}

// CursorMoved marks a partition for a group whose cursor moved back, and wakes its pops.
func (l *Local) CursorMoved(tenant uuid.UUID, queue, partition, group string) {
	l.progress(tenant, uuid.Nil, group)
	l.HotList.MarkGroup(tenant, queue, partition, group)
	if partition != "" { // a change by name applies to both logs
		l.HotList.MarkGroup(tenant, queue, wire.OtherLog(partition), group)
	}
	l.Waker.Unblock(tenant, queue, partition, group)
}

// GroupDeleted drops the ring of a group, so that its next pop registers it again.
func (l *Local) GroupDeleted(tenant uuid.UUID, queue, group string) {
	l.HotList.DropGroup(tenant, queue, group)
	l.Waker.Wake(tenant, queue, "")
}

// QueueChanged invalidates the cached state of a queue and wakes its pops, because the change may
// have made messages visible. The caches are cleared first, so that the pops see the new settings.
func (l *Local) QueueChanged(tenant uuid.UUID, queue string, deleted bool) {
	for _, c := range l.Caches {
		c.QueueChanged(tenant, queue, deleted)
	}
	if deleted {
		l.HotList.DropQueue(tenant, queue)
	} else {
		l.HotList.Changed(tenant, queue)
	}
	l.Waker.Wake(tenant, queue, "")
}

// FlagsChanged triggers a reload of the switches.
func (l *Local) FlagsChanged() {
	for _, s := range l.Switches {
		s.Kick()
	}
}
