package memqueue

import (
	"fmt"
	"iter"

	"github.com/queenmq/queen/pkg/wire"
)

// MaxPopBytes limits the response to a pop, unless its first message is larger.
const MaxPopBytes = 4 << 20

// RoomError is the error of a pop that took nothing, because its response exceeds Allowance.Room.
type RoomError struct{ Need int }

func (e *RoomError) Error() string { return fmt.Sprintf("the response needs %d bytes", e.Need) }

// batchLength returns how many messages the pop can take within its limits.
func (p *poll) batchLength() (n int, err error) {
	envelope, size, most := wire.EphemeralPopSize(p.key.Queue, nil), 0, MaxPopBytes
	if p.allowed.Shorten {
		most = min(most, p.allowed.Room-envelope)
	}
	for m := range p.queue.upcoming(p.cursor) {
		out := wire.EphemeralMessage{Partition: m.partition.name, Payload: m.payload}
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
