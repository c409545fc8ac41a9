package memqueue

import (
	"cmp"
	"container/list"
	"context"
	"strings"
	"time"
)

// Pop delivers messages. If none is ready, it waits for up to req.Wait or until ctx ends, and then
// returns none. A pop looks for messages and registers as a waiter under one lock, so it misses no
// push. It creates a missing queue, but not one that is deleted while it waits.
func (s *Store) Pop(ctx context.Context, key Key, req Pop, allowed Allowance) ([]Message, error) {
	p := popState{store: s, key: key, req: req, allowed: allowed}
	s.lock()
	defer s.mu.Unlock()
	defer p.leave()
	p.deadline = s.now + int64(req.Wait)
	for ctx.Err() == nil {
		messages, until, err := p.look()
		if until == 0 {
			return messages, err
		}
		wait := p.waitForMessages
		if p.queue == nil {
			wait = p.waitForQueue
		}
		if err := wait(ctx, until); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// TryPop is Pop for as long as it need not wait. done is false if it would have to.
func (s *Store) TryPop(key Key, req Pop, allowed Allowance) (_ []Message, done bool, _ error) {
	p := popState{store: s, key: key, req: req, allowed: allowed}
	s.lock()
	defer s.mu.Unlock()
	p.deadline = s.now + int64(req.Wait)
	messages, until, err := p.look()
	return messages, until == 0, err
}

// popState is the state of one pop. Its methods need the lock.
type popState struct {
	store    *Store
	key      Key
	req      Pop
	allowed  Allowance
	deadline int64
	firstAt  int64 // when it first saw a message of the current window

	queue  *queue
	cursor *cursor
	place  *list.Element // among the cursor's waiters, or nil
}

// look returns the result of the pop, or the time until which it has to wait.
func (p *popState) look() (_ []Message, until int64, err error) {
	s := p.store
	if !s.cfg.Owns(p.key) {
		return nil, 0, ErrMoved
	}
	if p.place != nil && p.queue.removed {
		p.leave()
		p.queue, p.cursor, p.allowed.NoCreate = nil, nil, true // they would keep the deleted messages in memory
	}
	switch {
	case p.place != nil:
		p.queue.catchUp()
	case p.allowed.NoCreate && s.find(p.key) == nil:
		if p.deadline > s.now {
			until = p.deadline
		}
		return nil, until, nil
	default:
		if p.queue, p.cursor, err = s.join(p.key, p.req, p.allowed); err != nil {
			return nil, 0, err
		}
	}
	defer p.queue.schedule()
	if until = p.readyAt(); until > s.now {
		return nil, until, nil
	}
	req := p.req
	if req.Batch, err = p.batchLength(); err != nil {
		return nil, 0, err
	}
	messages, err := p.queue.take(p.cursor, req, p.allowed)
	return messages, 0, err
}

// readyAt returns when the pop should take what there is.
func (p *popState) readyAt() int64 {
	window, now := p.queue.options.WindowBuffer, p.store.now
	enough := 1
	if window != (Window{}) {
		enough = min(cmp.Or(window.Count, p.req.Batch), p.req.Batch)
	}
	ready := p.queue.ready(p.cursor, enough)
	switch {
	case ready >= enough:
		return now
	case ready == 0 || window.Ms == 0:
		p.firstAt = 0
		return p.deadline
	}
	p.firstAt = cmp.Or(p.firstAt, now)
	return min(p.deadline, p.firstAt+int64(window.Ms)*int64(time.Millisecond))
}

// join returns the queue and the cursor of a pop, and creates what is missing.
func (s *Store) join(key Key, req Pop, allowed Allowance) (*queue, *cursor, error) {
	q := s.find(key)
	var g *group
	if q != nil {
		g = q.groups.get(req.Group)
	}
	var cost int64
	if g == nil {
		cost += groupCost + nameCost(req.Group)
	}
	if req.Partition != "" && (g == nil || !g.hasCursor(q.partitions.get(req.Partition))) {
		cost += cursorCost + partitionCost + nameCost(req.Partition)
	}
	switch {
	case q == nil:
		if err := s.admitQueue(key, allowed, cost, forContent); err != nil {
			return nil, nil, err
		}
		q = s.create(key)
	case cost > 0:
		if err := s.makeRoom(key.Tenant, allowed, cost, forReaders); err != nil {
			return nil, nil, err
		}
	}
	if g == nil {
		g = q.addGroup(req.Group)
	}
	q.usedAt = s.now
	if req.Partition == "" {
		q.widen(g)
		return q, &g.all, nil
	}
	return q, q.cursorOf(g, q.partitionNamed(req.Partition)), nil
}

func (g *group) hasCursor(r *partition) bool { return r != nil && g.cursorOn(r) != nil }

func (q *queue) addGroup(name string) *group {
	g := &group{
		name: strings.Clone(name), cursors: newTree[cursor](comparePositions), deliveries: newTree[delivery](comparePositions), again: newIndex[delivery](),
	}
	g.all.group = g
	q.groups.Put(g.name, g)
	q.charge(groupCost + nameCost(name))
	return g
}

// widen makes a group a reader of every partition.
func (q *queue) widen(g *group) {
	if g.wide {
		return
	}
	g.wide, q.wide = true, append(q.wide, g)
	for _, c := range g.cursors.from(position{}) {
		c.partition.narrow--
	}
	for _, m := range q.retained.from(position{}) {
		q.revive(m)
	}
}

// cursorOf returns the group's cursor in a partition, and makes the group a reader of it.
func (q *queue) cursorOf(g *group, r *partition) *cursor {
	r.usedAt = q.store.now
	if c := g.cursorOn(r); c != nil {
		return c
	}
	if idle := int64(q.store.cfg.Idle); len(r.cursors) == 0 && idle > 0 {
		q.named.Put(position{r.usedAt + idle, r.id}, r)
	}
	c := &cursor{group: g, partition: r}
	r.cursors = append(r.cursors, c)
	g.cursors.Put(position{minor: r.id}, c)
	q.charge(cursorCost)
	if g.wide {
		return c
	}
	r.narrow++
	for m := range q.messages.from(r.id, 0) {
		if r.live.length == r.stored {
			break
		}
		q.revive(m)
	}
	return c
}

// scope returns the partition of a cursor, and the first sequence number that may be new to its group.
func (c *cursor) scope() (partition, seq int64) {
	if c.partition == nil {
		return allPartitions, c.next
	}
	return c.partition.id, max(c.next, c.group.all.next)
}

// ready counts the messages that a pop could take. It may stop counting at enough.
func (q *queue) ready(c *cursor, enough int) (n int) {
	if c.partition == nil {
		return q.stored.length - c.group.taken
	}
	for range c.group.again.from(c.partition.id, 0) {
		if n++; n >= enough {
			return n
		}
	}
	for range q.messages.from(c.scope()) {
		if n++; n >= enough {
			break
		}
	}
	return n
}

// take delivers a batch: first the messages to repeat, then new ones. The batch is shorter if the
// memory for leases runs out.
func (q *queue) take(c *cursor, req Pop, allowed Allowance) (batch []Message, err error) {
	g := c.group
	// add returns false if the batch is complete without m.
	add := func(m *message, d *delivery) bool {
		out := Message{Partition: m.partition.name, Sequence: uint64(m.seq), Payload: m.payload}
		if len(batch) == req.Batch {
			return false
		}
		if d != nil {
			out.Attempts = d.attempts
		}
		if err = q.deliver(g, m, d, req.AutoAck, allowed); err != nil {
			return false
		}
		batch = append(batch, out)
		return true
	}
	partition, from := c.scope()
	for d := range g.again.from(partition, 0) {
		if !add(d.message, d) {
			return batch, nil
		}
	}
	for m := range q.messages.from(partition, from) {
		if !g.received(m) && !add(m, nil) {
			break
		}
		c.next = m.seq + 1
	}
	if len(batch) > 0 {
		return batch, nil
	}
	return nil, err
}

// deliver leases or settles a message. d is its earlier delivery, or nil.
func (q *queue) deliver(g *group, m *message, d *delivery, autoAck bool, allowed Allowance) error {
	s := q.store
	switch {
	case autoAck && d != nil:
		q.endDelivery(d)
	case d != nil:
		g.again.remove(m)
	case !autoAck:
		if g.deliveries.Empty() {
			allowed.Bytes = nil // every group can drain its queue, even after the quota was lowered
		}
		if err := s.makeRoom(q.key.Tenant, allowed, deliveryCost, forLeases); err != nil {
			return err
		}
		d = &delivery{message: m, group: g}
		g.deliveries.Put(position{minor: m.seq}, d)
		q.charge(deliveryCost)
	}
	g.taken++
	s.counts.Popped++
	if autoAck {
		q.settle(m)
		return nil
	}
	d.lease = position{s.now + seconds(q.options.LeaseSeconds), s.nextID()}
	q.leases.Put(d.lease, d)
	return nil
}

func seconds(n int) int64 { return int64(n) * int64(time.Second) }

// Ack ends leases of a group, and returns an outcome for each ack. It creates nothing.
func (s *Store) Ack(key Key, groupName string, acks []Ack) ([]Outcome, error) {
	outcomes := make([]Outcome, len(acks))
	s.lock()
	defer s.mu.Unlock()
	if !s.cfg.Owns(key) {
		return nil, ErrMoved
	}
	q := s.find(key)
	var g *group
	if q != nil {
		g = q.groups.get(groupName)
		defer q.schedule()
	}
	for i, ack := range acks {
		epoch, partition, number, ok := ParseID(ack.ID)
		switch seq := int64(number); {
		case !ok:
		case epoch != s.epoch, seq <= s.disownedAt && (q == nil || seq < q.id): // the queue may have moved away and back
			outcomes[i] = OutcomeStale
		case g != nil:
			outcomes[i] = q.ack(g.deliveryOf(seq), partition, ack.Failed)
		}
	}
	return outcomes, nil
}

func (q *queue) ack(d *delivery, partition string, failed bool) Outcome {
	switch {
	case d == nil, d.lease == position{}, d.message.partition.name != partition:
		return OutcomeUnknown
	case !failed:
		q.endDelivery(d)
		q.settle(d.message)
		q.store.counts.Acked++
		return OutcomeAcked
	case q.fail(d):
		return OutcomeDropped
	}
	return OutcomeRedelivered
}
