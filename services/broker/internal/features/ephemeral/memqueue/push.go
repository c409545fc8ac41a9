package memqueue

import (
	"bytes"

	"github.com/queenmq/queen/services/internal/wire"
)

// Push appends all payloads to a partition, or none. It copies them.
func (s *Store) Push(key Key, partition string, payloads [][]byte, allowed Allowance) error {
	copies := make([][]byte, len(payloads))
	for i, payload := range payloads {
		copies[i] = bytes.Clone(payload)
	}
	s.lock()
	defer s.mu.Unlock()
	if !s.cfg.Owns(key) {
		return ErrMoved
	}
	q, err := s.admitPush(key, partition, copies, allowed)
	if err != nil {
		return err
	}
	q.usedAt = s.now
	if len(copies) > 0 {
		q.append(q.partitionNamed(partition), copies)
	}
	q.schedule()
	return nil
}

// admitPush checks the bounds of the queue, the tenant and the broker, in that order, and returns
// the queue. A push that is rejected creates no queue and drops no live message.
func (s *Store) admitPush(key Key, partition string, payloads [][]byte, allowed Allowance) (*queue, error) {
	q := s.find(key)
	bounded := q
	if q == nil {
		bounded = &queue{options: s.cfg.Defaults}
	}
	grows, cost, err := bounded.growth(payloads)
	if err != nil {
		return nil, err
	}
	if most := allowed.Bytes; most != nil && grows > 0 && s.usageOf(key.Tenant).bytes+grows > *most {
		return nil, wire.EphemeralErrorf(wire.CodeEphemeralQuota, "the tenant's quota allows %d bytes in ephemeral queues", *most)
	}
	// A partition without cursors can disappear while room is made, unless it has live messages.
	if q == nil || !q.keepsPartition(partition) {
		cost += partitionCost + nameCost(partition)
	}
	if q != nil {
		if cost <= 0 {
			return q, nil
		}
		return q, s.makeRoom(key.Tenant, allowed, cost, forContent)
	}
	if err := s.admitQueue(key, allowed, cost, forContent); err != nil {
		return nil, err
	}
	return s.create(key), nil
}

func (q *queue) keepsPartition(name string) bool {
	r := q.partitions.get(name)
	return r != nil && (r.live.length > 0 || len(r.cursors) > 0)
}

func (o *Options) exceeded(t tally) bool { return t.length > o.MaxLength || t.bytes > o.MaxBytes }

// growth returns by how much a push would raise the live payload bytes and the charged bytes, after
// the messages that it would drop.
func (q *queue) growth(payloads [][]byte) (grows, cost int64, err error) {
	after, o := q.live, &q.options
	for _, payload := range payloads {
		if int64(len(payload)) > o.MaxBytes {
			return 0, 0, wire.EphemeralErrorf(wire.CodeEphemeralFull, "a payload of %d bytes exceeds the queue's maxBytes of %d", len(payload), o.MaxBytes)
		}
		after.add(payload, 1)
		cost += payloadCost(payload)
	}
	if len(payloads) == 0 || !o.exceeded(after) {
		return after.bytes - q.live.bytes, cost, nil
	}
	if o.Policy != PolicyDropOldest {
		return 0, 0, wire.EphemeralErrorf(wire.CodeEphemeralFull, "the queue is full: it would hold %d messages and %d bytes, and allows maxLength %d and maxBytes %d",
			after.length, after.bytes, o.MaxLength, o.MaxBytes)
	}
	drop := func(payload []byte) {
		after.add(payload, -1)
		cost -= payloadCost(payload)
	}
	for m := range q.messages.from(allPartitions, 0) {
		if !o.exceeded(after) {
			break
		}
		if m.retainedAt == 0 {
			drop(m.payload)
		}
	}
	for i := 0; o.exceeded(after); i++ {
		drop(payloads[i])
	}
	return after.bytes - q.live.bytes, cost, nil
}

// append stores admitted payloads, restores the bounds and wakes one waiting pop of each reader.
func (q *queue) append(r *partition, payloads [][]byte) {
	s := q.store
	for _, payload := range payloads {
		m := &message{payload: payload, partition: r, seq: s.nextID(), pushedAt: s.now}
		q.messages.put(m, m)
		q.stored.add(payload, 1)
		r.stored++
		q.countLive(m, 1)
		q.charge(payloadCost(payload))
	}
	r.usedAt = s.now
	s.counts.Pushed += int64(len(payloads))
	q.trim()
	for _, g := range q.wide {
		g.all.wake()
	}
	for _, c := range r.cursors {
		c.wake()
	}
}

// trim removes retained messages, and under dropOldest then live ones, until the bounds hold.
func (q *queue) trim() {
	for q.options.exceeded(q.stored) {
		switch {
		case !q.retained.Empty():
			q.evictRetained()
		case q.options.Policy == PolicyDropOldest:
			q.discard(q.oldest())
			q.drops.Bounds++
			q.store.counts.Drops.Bounds++
		default:
			return
		}
	}
}
