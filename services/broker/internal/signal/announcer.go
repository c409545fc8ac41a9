package signal

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/internal/wire"
)

// Announcer announces what this broker has committed, locally and to its peers. It is safe for
// concurrent use.
type Announcer struct {
	Local
	// Peers is nil if the mesh is off.
	Peers    Peers
	earliest earliestTimer
}

// Peers sends hints to the other processes. It is used only for this broker's own commits, never to
// forward a hint. Its methods do not block.
type Peers interface {
	Pushed(tenant uuid.UUID, queue, partition string, count int)
	Forwarded(to string, tenant uuid.UUID, queue, partition string, count int)
	Released(r Release)
	Held(h Hold)
	CursorMoved(tenant uuid.UUID, queue, partition, group string)
	GroupDeleted(tenant uuid.UUID, queue, group string)
	QueueChanged(tenant uuid.UUID, queue string, deleted bool)
	TimerDue(at time.Time)
	FlagsChanged()
}

// Release describes a lease that has ended.
type Release struct {
	Tenant      uuid.UUID
	PartitionID uuid.UUID
	Group       string
	Lease       hotlist.LeaseTag
	Queue       string // empty if unknown
	Partition   string
	// Full is true if the whole batch was settled. Otherwise some of its messages will be delivered
	// again.
	Full bool
}

// Pushed announces that a push has stored count messages in a partition. claimedBy is as in Local.Pushed.
func (a *Announcer) Pushed(tenant uuid.UUID, queue, partition string, count int, claimedBy ...string) {
	a.Local.Pushed(tenant, queue, partition, count, claimedBy...)
	if a.Peers != nil {
		a.Peers.Pushed(tenant, queue, partition, count)
	}
}

// Forwarded is like Pushed, for messages that the broker at the address to has stored for this one.
func (a *Announcer) Forwarded(to string, tenant uuid.UUID, queue, partition string, count int) {
	a.Local.Pushed(tenant, queue, partition, count)
	a.Peers.Forwarded(to, tenant, queue, partition, count)
}

// Wake announces that a partition received messages from a transaction, a replay or a timer. An
// empty partition means that the partition is unknown.
func (a *Announcer) Wake(tenant uuid.UUID, queue, partition string) {
	a.Local.Pushed(tenant, queue, partition, 1)
	if a.Peers != nil && queue != "" {
		a.Peers.Pushed(tenant, queue, partition, 1)
	}
}

// Released announces that a lease has ended. full is true if its whole batch was settled. lease,
// queue and partition may be empty if the caller does not know them.
func (a *Announcer) Released(tenant, partitionID uuid.UUID, group, lease, queue, partition string, full bool) {
	r := Release{Tenant: tenant, PartitionID: partitionID, Group: group, Lease: hotlist.CurrentLease, Full: full}
	r.Queue, r.Partition = a.names(tenant, partitionID, queue, partition)
	a.Local.Released(r)
	if a.Peers != nil {
		r.Lease = hotlist.TagOf(lease)
		a.Peers.Released(r)
	}
}

// CursorMoved announces that a group's cursor moved back in one partition, or in all partitions of
// the queue if partition is empty. A pause, a resume and a skip are announced in the same way.
func (a *Announcer) CursorMoved(tenant uuid.UUID, queue, partition, group string) {
	a.Local.CursorMoved(tenant, queue, partition, group)
	if a.Peers != nil {
		a.Peers.CursorMoved(tenant, queue, partition, group)
	}
}

// CursorsMoved announces that all cursors of a group in a queue have moved, and waits for the local
// hot list to be repaired. After an error, pops may see the move late.
func (a *Announcer) CursorsMoved(ctx context.Context, tenant uuid.UUID, queue, group string) error {
	if a.Peers != nil {
		a.Peers.CursorMoved(tenant, queue, "", group)
	}
	a.progress(tenant, uuid.Nil, group)
	err := a.HotList.Repair(ctx, tenant, queue, group)
	a.Waker.Unblock(tenant, queue, "", group)
	return err
}

// GroupDeleted announces that the cursors of a group in a queue were deleted.
func (a *Announcer) GroupDeleted(tenant uuid.UUID, queue, group string) {
	a.Local.GroupDeleted(tenant, queue, group)
	if a.Peers != nil {
		a.Peers.GroupDeleted(tenant, queue, group)
	}
}

// QueueChanged announces that a queue was configured or deleted.
func (a *Announcer) QueueChanged(tenant uuid.UUID, queue string, deleted bool) {
	a.Local.QueueChanged(tenant, queue, deleted)
	if a.Peers != nil {
		a.Peers.QueueChanged(tenant, queue, deleted)
	}
}

// TimerDue announces newly scheduled timers. The earliest is due at the time at on the database's
// clock, which is the duration in from now. Sweepers get a hint only if no earlier timer that is
// still pending was announced, so a million timers for next week cause one hint. A lost hint delays
// a timer by at most one sleep of a sweeper.
func (a *Announcer) TimerDue(at time.Time, in time.Duration) {
	if a.Peers != nil && a.earliest.update(in) {
		a.Peers.TimerDue(at)
	}
}

// FlagsChanged announces that a switch stored in the database has changed.
func (a *Announcer) FlagsChanged() {
	a.Local.FlagsChanged()
	if a.Peers != nil {
		a.Peers.FlagsChanged()
	}
}

// NoEnd is the wait of a halted partition.
const NoEnd time.Duration = -1

// timedWaitMax is the longest wait that gets a timer. The re-checks of parked pops see the end of a
// longer one coming.
const timedWaitMax = 10 * time.Second

// Hold describes a partition that an ack has left waiting or halted.
type Hold struct {
	Tenant      uuid.UUID
	PartitionID uuid.UUID
	Group       string
	Queue       string // empty if unknown
	Partition   string
	Wait        time.Duration // negative if the partition is halted
}

// Held announces that an ack has ended a lease and left the partition waiting, or halted if wait is
// negative. It takes the place of Released. queue and partition may be empty if the caller does not
// know them, but a short wait may then end up to a second late.
func (a *Announcer) Held(tenant, partitionID uuid.UUID, group, queue, partition string, wait time.Duration) {
	h := Hold{Tenant: tenant, PartitionID: partitionID, Group: group, Wait: wait}
	h.Queue, h.Partition = a.names(tenant, partitionID, queue, partition)
	a.Local.Held(h)
	if a.Peers != nil {
		a.Peers.Held(h)
	}
}

// Held handles a hold that began in this process or at a peer. It wakes no pop before the hold ends, except in an
// unordered log, where the ack may have handed other messages back.
func (l *Local) Held(h Hold) {
	l.progress(h.Tenant, wire.LogOf(h.PartitionID), h.Group)
	queue, partition := l.names(h.Tenant, h.PartitionID, h.Queue, h.Partition)
	if queue == "" || partition == "" {
		return
	}
	l.HotList.Hold(h.Tenant, queue, partition, h.Group, h.Wait)
	if wire.Unordered(partition) {
		l.Waker.Unblock(h.Tenant, queue, partition, h.Group)
	}
	if h.Wait >= 0 && h.Wait <= timedWaitMax {
		// The names may point into the buffer of a request.
		queue, partition, group := strings.Clone(queue), strings.Clone(partition), strings.Clone(h.Group)
		time.AfterFunc(h.Wait, func() { l.Waker.Unblock(h.Tenant, queue, partition, group) })
	}
}

// maxAhead exceeds any valid timer delay, and prevents an overflow.
const maxAhead = 100 * 365 * 24 * time.Hour

// earliestTimer is the earliest due time that was announced to the sweepers. It uses the monotonic
// clock, so changes to the wall clock do not affect it.
type earliestTimer struct {
	once  sync.Once
	start time.Time
	until atomic.Int64 // nanoseconds since start; ignored once it has passed
}

// update reports whether a timer that is due after the duration in must be announced, and records
// it if so. That is the case if it is earlier than the recorded time, or if that time has passed.
// It does not lock or allocate.
func (p *earliestTimer) update(in time.Duration) bool {
	p.once.Do(func() { p.start = time.Now() })
	now := int64(time.Since(p.start))
	at := now + int64(min(max(in, 0), maxAhead))
	for {
		until := p.until.Load()
		if now < until && until <= at {
			return false
		}
		if p.until.CompareAndSwap(until, at) {
			return true
		}
	}
}
