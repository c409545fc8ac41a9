package limits

import "time"

// slotWaiter is a request in the queue of its class.
type slotWaiter struct {
	class   Class
	granted chan struct{} // closed when a waiting request gets its slot
	since   time.Time     // when it started to wait

	prev, next *slotWaiter
}

// queue is a FIFO list that supports removal from any position.
type queue struct {
	head, tail *slotWaiter
	len        int
}

func (q *queue) push(t *slotWaiter) {
	t.prev = q.tail
	if q.tail == nil {
		q.head = t
	} else {
		q.tail.next = t
	}
	q.tail = t
	q.len++
}

func (q *queue) pop() *slotWaiter {
	t := q.head
	q.remove(t)
	return t
}

func (q *queue) remove(t *slotWaiter) {
	if t.prev == nil {
		q.head = t.next
	} else {
		t.prev.next = t.next
	}
	if t.next == nil {
		q.tail = t.prev
	} else {
		t.next.prev = t.prev
	}
	t.prev, t.next = nil, nil
	q.len--
}
