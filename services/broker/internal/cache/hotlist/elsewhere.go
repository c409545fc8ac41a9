package hotlist

import "github.com/google/uuid"

// Taking is what a claim took from a partition of a group.
type Taking struct {
	Tenant                  uuid.UUID
	Queue, Partition, Group string
	Count                   int  // of messages
	Emptied                 bool // it reached the partition's last offset
	Leased                  bool // the partition is leased now
}

// announce tells the other brokers what a claim took.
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
		q.list.deps.Peers.Taken(Taking{
			Tenant: q.tenant, Queue: q.queue, Partition: v.Partition, Group: c.ring.group,
			Count: v.Count, Emptied: v.BatchEnd >= v.LastOffset, Leased: v.Kind == Took,
		})
	}
}

// Taken notes what a claim of another broker took. It spares the claims that would
// come back with nothing: while the lease lasts, and after it when there is nothing
// more.
func (l *List) Taken(t Taking) {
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
	r.rival.Store(l.now())
	s, i := r.sub(partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.elsewhere(i, &t, l.now(), q.options())
}

// Shared says that another broker has claimed for the group within SharedFor.
func (l *List) Shared(tenant uuid.UUID, queue, group string) bool {
	q := l.queue(tenant, queue)
	if q == nil {
		return false
	}
	r := q.find(group)
	return r != nil && r.rival.Load() != 0 && l.now()-r.rival.Load() < int64(SharedFor)
}

// elsewhere is Taken for one slot. Every message is announced once and taken once,
// so when all of the marks were taken none of them means anything any more; rows
// and moved cursors count nothing, and stay. With a deferral marks mean more than
// that, and a partition that is checked out hears from its own claim.
func (s *sub) elsewhere(i int32, t *Taking, now int64, o *deferral) {
	x := s.slot(i)
	if o.defers() || x.state == idle || x.state == inflight {
		return
	}
	x.marks -= min(x.marks, frames(t.Count))
	if x.marks == 0 && !x.is(listed) {
		x.flags &^= fresh
	}
	x.flags &^= emptied | held
	if t.Emptied {
		x.flags |= emptied
	}
	switch {
	case t.Leased:
		s.park(i, now+int64(Elsewhere), leased)
	case !x.is(leased) && x.is(emptied) && !x.is(fresh):
		s.clear(i)
		s.doubt(i)
	}
}
