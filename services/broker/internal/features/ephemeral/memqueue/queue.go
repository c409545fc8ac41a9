package memqueue

import (
	"container/list"
	"iter"
	"strings"

	"github.com/queenmq/queen/services/internal/wakeup"
)

// tally counts messages and the bytes of their payloads.
type tally struct {
	length int
	bytes  int64
}

func (t *tally) add(payload []byte, sign int) {
	t.length += sign
	t.bytes += int64(sign * len(payload))
}

type queue struct {
	store      *Store
	key        Key
	id         int64
	options    Options
	usage      *usage
	declared   bool
	removed    bool
	generation int64 // of the last Declare

	messages   index[message]
	partitions tree[string, partition]
	groups     tree[string, group]
	wide       []*group                  // the groups that read every partition
	leases     tree[position, delivery]  // by expiry and id
	retained   tree[position, message]   // by retainedAt and seq
	named      tree[position, partition] // the partitions with cursors, by the time of their next idle check

	stored, live       tally // stored includes retained messages
	cost, retainedCost int64
	drops              Drops
	usedAt, due        int64
	waiting            int           // pops
	gone               chan struct{} // closed on removal; nil while no pop waits
}

// partition is one partition.
type partition struct {
	name    string
	id      int64
	stored  int
	live    tally
	cursors []*cursor
	narrow  int // cursors of groups that are not wide
	usedAt  int64
	waiting int // pops that name it
}

type message struct {
	payload    []byte
	partition  *partition
	seq        int64
	pushedAt   int64
	retainedAt int64 // 0 while it is live
	settled    int   // by this many groups
}

// cursor is the place of a group in a partition, or in the whole queue.
type cursor struct {
	group     *group
	partition *partition // nil for the whole queue
	next      int64      // the group has received every earlier message in the cursor's scope
	waiters   list.List  // of chan struct{}, oldest first
}

type group struct {
	name       string
	all        cursor
	wide       bool                     // it has popped without a partition
	cursors    tree[position, cursor]   // by partition
	deliveries tree[position, delivery] // by sequence
	again      index[delivery]          // the deliveries that wait to be repeated
	taken      int                      // stored messages that it has settled or holds a lease on
	skipped    int64
}

// delivery is a message that a group has received and not settled.
type delivery struct {
	message  *message
	group    *group
	lease    position // its key in queue.leases; zero while it waits to be repeated
	attempts int
}

func (g *group) cursorOn(r *partition) *cursor { return g.cursors.get(position{minor: r.id}) }

func (g *group) deliveryOf(seq int64) *delivery { return g.deliveries.get(position{minor: seq}) }

// received reports whether the group has had its first delivery of m.
func (g *group) received(m *message) bool {
	if m.seq < g.all.next {
		return true
	}
	c := g.cursorOn(m.partition)
	return c != nil && m.seq < c.next
}

// awaits reports whether a pop of the group could return m.
func (g *group) awaits(m *message) bool {
	if d := g.deliveryOf(m.seq); d != nil {
		return d.lease == position{}
	}
	return !g.received(m)
}

// readers yields the groups that a message of the partition waits for.
func (q *queue) readers(r *partition) iter.Seq[*group] {
	return func(yield func(*group) bool) {
		for _, g := range q.wide {
			if !yield(g) {
				return
			}
		}
		for _, c := range r.cursors {
			if !c.group.wide && !yield(c.group) {
				return
			}
		}
	}
}

func (q *queue) settledByAll(m *message) bool { return m.settled >= len(q.wide)+m.partition.narrow }

// partitionNamed returns a partition, which it creates if necessary. The caller has made room for it.
func (q *queue) partitionNamed(name string) *partition {
	r := q.partitions.get(name)
	if r == nil {
		r = &partition{name: strings.Clone(name), id: q.store.nextID()}
		q.partitions.Put(r.name, r)
		q.charge(partitionCost + nameCost(name))
	}
	return r
}

// removePartition removes an empty partition with its cursors, and the groups that read nothing else.
func (q *queue) removePartition(r *partition) {
	for _, c := range r.cursors {
		g := c.group
		g.cursors.Remove(position{minor: r.id})
		q.charge(-cursorCost)
		if !g.wide && g.cursors.Empty() {
			q.groups.Remove(g.name)
			q.charge(-groupCost - nameCost(g.name))
		}
	}
	q.partitions.Remove(r.name)
	q.charge(-partitionCost - nameCost(r.name))
}

func (q *queue) countLive(m *message, sign int) {
	q.live.add(m.payload, sign)
	m.partition.live.add(m.payload, sign)
	q.usage.bytes += int64(sign * len(m.payload))
	if q.live.length == 0 {
		q.usedAt = q.store.now
	}
}

func (q *queue) countRetained(m *message, sign int64) {
	q.retainedCost += sign * payloadCost(m.payload)
	q.store.retained += sign * payloadCost(m.payload)
}

// settle records that one more group is done with a live message.
func (q *queue) settle(m *message) {
	if m.settled++; !q.settledByAll(m) {
		return
	}
	q.countLive(m, -1)
	if q.retained.Empty() {
		q.store.retaining.Put(position{q.usage.id, q.id}, q)
	}
	m.retainedAt = q.store.now
	q.retained.Put(position{m.retainedAt, m.seq}, m)
	q.countRetained(m, 1)
}

func (q *queue) unretain(m *message) {
	q.retained.Remove(position{m.retainedAt, m.seq})
	m.retainedAt = 0
	q.countRetained(m, -1)
	if q.retained.Empty() {
		q.store.retaining.Remove(position{q.usage.id, q.id})
	}
}

// revive makes a retained message live again if it has a new reader.
func (q *queue) revive(m *message) {
	if m.retainedAt != 0 && !q.settledByAll(m) {
		q.unretain(m)
		q.countLive(m, 1)
	}
}

// evictRetained removes the message that has been retained longest.
func (q *queue) evictRetained() {
	_, m := q.retained.first()
	q.discard(m)
}

// oldest returns the first stored message, or nil.
func (q *queue) oldest() *message {
	_, m := q.messages.tree.first()
	return m
}

// discard removes a message and ends its leases.
func (q *queue) discard(m *message) {
	r := m.partition
	for g := range q.readers(r) {
		if g.awaits(m) {
			g.skipped++
		} else {
			g.taken--
		}
		if d := g.deliveryOf(m.seq); d != nil {
			q.endDelivery(d)
		}
	}
	if m.retainedAt != 0 {
		q.unretain(m)
	} else {
		q.countLive(m, -1)
	}
	q.messages.remove(m)
	q.stored.add(m.payload, -1)
	q.charge(-payloadCost(m.payload))
	if r.stored--; r.stored == 0 && len(r.cursors) == 0 {
		q.removePartition(r)
	}
}

func (q *queue) endDelivery(d *delivery) {
	if d.lease == (position{}) {
		d.group.again.remove(d.message)
	} else {
		q.leases.Remove(d.lease)
	}
	d.group.deliveries.Remove(position{minor: d.message.seq})
	q.charge(-deliveryCost)
}

// fail ends a lease without success. It reports whether the message has reached the retry limit.
func (q *queue) fail(d *delivery) (dropped bool) {
	g, m := d.group, d.message
	if d.attempts++; d.attempts >= q.options.RetryLimit {
		q.endDelivery(d)
		q.settle(m)
		q.drops.Retry++
		q.store.counts.Drops.Retry++
		return true
	}
	q.leases.Remove(d.lease)
	d.lease = position{}
	g.again.put(m, d)
	g.taken--
	g.all.wake()
	if c := g.cursorOn(m.partition); c != nil {
		c.wake()
	}
	return false
}

// wake signals the pop that has waited longest. That pop signals the next one when it leaves.
func (c *cursor) wake() {
	if first := c.waiters.Front(); first != nil {
		wakeup.Send(first.Value.(chan struct{}))
	}
}
