package signal

// Reason is a set of flags that tell a waiter why it was woken.
type Reason uint8

const (
	// Partition means that one partition of the topic was announced.
	Partition Reason = 1 << iota
	// Wide means that the announced partition is unknown, so there may be messages for several
	// waiters. Each waiter that finds messages wakes the next.
	Wide
	// Found means that a poll of the database found messages, or that a hold has ended.
	Found
)

// class is a set of interchangeable waiters.
type class struct {
	users      int
	head, tail *Waiter // list of idle waiters, longest waiting first
	// missed counts the wakes that arrived while no waiter was idle. That many busy waiters check
	// again before they become idle.
	missed int
	why    Reason // combined reasons of the missed wakes
}

// signal wakes the waiter that has been idle longest. The caller holds Hub.mu, so Woken must not
// block.
func (c *class) signal(r Reason) {
	w := c.head
	if w == nil {
		c.missed = min(c.missed+1, c.users)
		c.why |= r
		return
	}
	c.remove(w)
	w.idle, w.reason = false, r
	w.owner.Woken()
}

// take consumes a missed wake for a waiter that is about to become idle. It returns 0 if there is
// none.
func (c *class) take() Reason {
	if c.missed == 0 {
		return 0
	}
	r := c.why
	if c.missed--; c.missed == 0 {
		c.why = 0
	}
	return r
}

// wakeIdle wakes all idle waiters.
func (c *class) wakeIdle() {
	for c.head != nil {
		c.signal(Wide)
	}
}

// wakeAll wakes all idle waiters, and makes all busy ones check again.
func (c *class) wakeAll() {
	c.wakeIdle()
	c.missed, c.why = c.users, Wide
}

func (c *class) push(w *Waiter) {
	w.idle, w.prev, w.next = true, c.tail, nil
	if c.tail == nil {
		c.head = w
	} else {
		c.tail.next = w
	}
	c.tail = w
}

func (c *class) remove(w *Waiter) {
	if w.prev == nil {
		c.head = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		c.tail = w.prev
	} else {
		w.next.prev = w.prev
	}
	w.prev, w.next = nil, nil
}
