package signal

import (
	"strings"
	"time"

	"github.com/google/uuid"
)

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

// Held handles a hold that began in this process or at a peer. It wakes no pop before the hold ends.
func (l *Local) Held(h Hold) {
	queue, partition := l.names(h.Tenant, h.PartitionID, h.Queue, h.Partition)
	if queue == "" || partition == "" {
		return
	}
	if l.HotList != nil {
		l.HotList.Hold(h.Tenant, queue, partition, h.Group, h.Wait)
	}
	if h.Wait >= 0 && h.Wait <= timedWaitMax {
		// The names may point into the buffer of a request.
		queue, partition, group := strings.Clone(queue), strings.Clone(partition), strings.Clone(h.Group)
		time.AfterFunc(h.Wait, func() { l.Waker.Unblock(h.Tenant, queue, partition, group) })
	}
}
