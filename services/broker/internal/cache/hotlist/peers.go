package hotlist

import "github.com/google/uuid"

// PeerClaim describes a successful claim of one partition for a group.
type PeerClaim struct {
	Tenant                  uuid.UUID
	Queue, Partition, Group string
	Count                   int  // number of messages claimed
	Emptied                 bool // the claim reached the partition's last offset
	Leased                  bool // the claim took a lease
}

// announce sends the successful claims to the other brokers.
func (c *Checkout) announce(results []Result) {
	q := c.ring.queue
	if q.list.deps.Peers == nil {
		return
	}
	for i := range results {
		v := &results[i]
		if v.Kind > TookAutoAck || v.Count <= 0 {
			continue
		}
		q.list.deps.Peers.Taken(PeerClaim{
			Tenant: q.tenant, Queue: q.queue, Partition: v.Partition, Group: c.ring.group,
			Count: v.Count, Emptied: v.BatchEnd >= v.LastOffset, Leased: v.Kind == Took,
		})
	}
}

// Taken records a claim by another broker. This avoids empty claims during the lease, and after it
// if no messages remain.
func (l *List) Taken(t PeerClaim) {
	if l == nil {
		return
	}
	q := l.queue(t.Tenant, t.Queue)
	if q == nil {
		return
	}
	q.mu.RLock()
	defer q.mu.RUnlock()
	r := q.findLocked(t.Group)
	partition, ok := q.table.lookup(t.Partition)
	if r == nil || !ok {
		return
	}
	r.peerClaimAt.Store(l.now())
	s, i := r.shardOf(partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.takenByPeer(i, &t, l.now(), q.options())
}

// Shared reports whether another broker has claimed for the group within SharedFor.
func (l *List) Shared(tenant uuid.UUID, queue, group string) bool {
	q := l.queue(tenant, queue)
	if q == nil {
		return false
	}
	r := q.find(group)
	return r != nil && r.peerClaimAt.Load() != 0 && l.now()-r.peerClaimAt.Load() < int64(SharedFor)
}

// takenByPeer applies a peer's claim to one slot. Every message is announced once and claimed once,
// so a slot whose pending count drops to zero is no longer fresh, unless it was marked by a row or
// a moved cursor, which carry no count.
//
// Queues with a deferral are skipped, because their pending count also drives the window. So are
// checked-out partitions, whose own claim returns the current state.
func (s *shard) takenByPeer(i int32, t *PeerClaim, now int64, o *deferral) {
	x := s.slot(i)
	if o.defers() || x.state == idle || x.state == inflight {
		return
	}
	x.pending -= min(x.pending, frames(t.Count))
	if x.pending == 0 && !x.is(listed) {
		x.flags &^= fresh
	}
	x.flags &^= emptied | windowDone
	if t.Emptied {
		x.flags |= emptied
	}
	switch {
	case t.Leased:
		s.park(i, now+int64(PeerLeasePark), leased)
	case !x.is(leased) && x.is(emptied) && !x.is(fresh):
		s.clear(i)
		s.revalidate(i)
	}
}
