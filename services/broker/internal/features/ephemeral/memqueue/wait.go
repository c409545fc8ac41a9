package memqueue

import (
	"cmp"
	"container/list"
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/queenmq/queen/services/internal/wakeup"
)

// waitForMessages releases the lock until the pop should look again.
func (p *popState) waitForMessages(ctx context.Context, until int64) error {
	s, q := p.store, p.queue
	if p.place == nil {
		if err := s.cfg.Park(); err != nil {
			return err
		}
		p.place = p.cursor.waiters.PushBack(make(chan struct{}, 1))
		if p.countWaiting(1); q.gone == nil {
			q.gone = make(chan struct{})
		}
	}
	s.sleep(ctx, until, p.place.Value.(chan struct{}), q.gone)
	return nil
}

// waitForQueue releases the lock until the deleted queue is created again or moves. An empty response
// would make the client pop again at once, which creates it.
func (p *popState) waitForQueue(ctx context.Context, until int64) error {
	s := p.store
	if err := s.cfg.Park(); err != nil {
		return err
	}
	defer s.cfg.Unpark()
	waiters := cmp.Or(s.awaited.get(p.key), list.New())
	s.awaited.Put(p.key, waiters)
	woken := make(chan struct{}, 1)
	place := waiters.PushBack(woken)
	s.sleep(ctx, until, woken, nil)
	if waiters.Remove(place); waiters.Len() == 0 {
		s.awaited.Remove(p.key)
	}
	return nil
}

// wakeAwaiting wakes the pops that wait for a deleted queue.
func (s *Store) wakeAwaiting(key Key) {
	if waiters := s.awaited.get(key); waiters != nil {
		for place := waiters.Front(); place != nil; place = place.Next() {
			wakeup.Send(place.Value.(chan struct{}))
		}
	}
}

// sleep releases the lock until a time, a signal on one of the channels, or the end of ctx.
func (s *Store) sleep(ctx context.Context, until int64, woken, gone <-chan struct{}) {
	timer := time.NewTimer(time.Duration(until - s.now))
	s.mu.Unlock()
	defer s.lock()
	defer timer.Stop()
	select {
	case <-woken:
	case <-gone:
	case <-timer.C:
	case <-ctx.Done():
	}
}

func (p *popState) countWaiting(n int) {
	p.queue.waiting += n
	p.queue.usedAt = p.store.now
	if r := p.cursor.partition; r != nil {
		r.waiting += n
		r.usedAt = p.store.now
	}
}

// leave ends the wait, and passes the turn to the next pop if messages are left.
func (p *popState) leave() {
	if p.place == nil {
		return
	}
	p.store.cfg.Unpark()
	p.cursor.waiters.Remove(p.place)
	p.place = nil
	q := p.queue
	if q.removed {
		return
	}
	if p.countWaiting(-1); q.waiting == 0 {
		q.gone = nil
	}
	if q.ready(p.cursor, 1) > 0 {
		p.cursor.wake()
	}
	q.schedule()
}

// waits reports whether a pop of the group is waiting.
func (g *group) waits() bool {
	for _, c := range g.cursors.from(position{}) {
		if c.waiters.Len() > 0 {
			return true
		}
	}
	return g.all.waiters.Len() > 0
}

// MaxPopBytes limits the response to a pop, unless its first message is larger.
const MaxPopBytes = 4 << 20

// RoomError is the error of a pop that took nothing, because its response exceeds Allowance.Room.
type RoomError struct{ Need int }

func (e *RoomError) Error() string { return fmt.Sprintf("the response needs %d bytes", e.Need) }

// batchLength returns how many messages the pop can take within its limits.
func (p *popState) batchLength() (n int, err error) {
	envelope, size, most := PopSize(p.key.Queue, nil), 0, MaxPopBytes
	if p.allowed.Shorten {
		most = min(most, p.allowed.Room-envelope)
	}
	for m := range p.queue.upcoming(p.cursor) {
		out := Message{Partition: m.partition.name, Payload: m.payload}
		if n > 0 && size+out.Size() > most {
			break
		}
		size += out.Size()
		if n++; n == p.req.Batch {
			break
		}
	}
	if p.allowed.Room > 0 && envelope+size > p.allowed.Room {
		return 0, &RoomError{Need: envelope + size}
	}
	return n, nil
}

// upcoming yields the messages that take would deliver, in the same order.
func (q *queue) upcoming(c *cursor) iter.Seq[*message] {
	return func(yield func(*message) bool) {
		partition, from := c.scope()
		for d := range c.group.again.from(partition, 0) {
			if !yield(d.message) {
				return
			}
		}
		for m := range q.messages.from(partition, from) {
			if !c.group.received(m) && !yield(m) {
				return
			}
		}
	}
}
