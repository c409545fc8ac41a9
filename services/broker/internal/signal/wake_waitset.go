package signal

import "time"

// waitSet holds the waiters of one scope. Hub.mu protects all of its fields.
type waitSet struct {
	hub        *Hub
	scope      scope
	users      int                          // number of registered waiters, idle or busy
	wild       map[string]*class            // waiters for any partition, by class
	partitions map[string]map[string]*class // by partition, then class
	// recent holds the partitions announced since the last tick. The value is true if the
	// announcement was repeated.
	recent map[string]bool
	timer  *time.Timer
}

func newWaitSet(h *Hub, p scope) *waitSet {
	return &waitSet{
		hub: h, scope: p,
		wild:       make(map[string]*class),
		partitions: make(map[string]map[string]*class),
		recent:     make(map[string]bool),
	}
}

// announce wakes waiters for a partition, immediately if it was not announced recently and
// otherwise at the next tick.
func (g *waitSet) announce(partition string) {
	if _, again := g.recent[partition]; again {
		g.recent[partition] = true
		return
	}
	g.recent[partition] = false
	if g.timer == nil {
		g.timer = time.AfterFunc(Tick, g.tick)
	}
	g.deliver(partition)
}

// tick delivers the coalesced wakes and removes the partitions that were not announced again.
func (g *waitSet) tick() {
	g.hub.mu.Lock()
	defer g.hub.mu.Unlock()
	if g.timer == nil {
		return // the hub was closed
	}
	for partition, again := range g.recent {
		if !again {
			delete(g.recent, partition)
			continue
		}
		g.recent[partition] = false
		g.deliver(partition)
	}
	if len(g.recent) == 0 {
		g.timer = nil
		g.retire()
		return
	}
	g.timer.Reset(Tick)
}

// deliver wakes one waiter of every class that could claim the partition. A partition has at most
// one lease per group, so further waiters would find nothing. If the partition is unknown, one
// waiter of every class is woken.
func (g *waitSet) deliver(partition string) {
	if partition == "" {
		g.wakeWildcard(Wide)
		for _, classes := range g.partitions {
			for _, c := range classes {
				c.signal(Wide)
			}
		}
		return
	}
	g.wakeWildcard(Partition)
	for _, c := range g.partitions[partition] {
		c.signal(Partition)
	}
}

// unblock wakes one waiter of each class of a group that could claim the partition.
func (g *waitSet) unblock(partition, group string) {
	why := Found
	signal := func(c *class) {
		if c != nil {
			c.signal(why)
		}
	}
	if partition == "" {
		why |= Wide
		for _, classes := range g.partitions {
			signal(classes[group])
		}
	}
	signal(g.partitions[partition][group])
	signal(g.wild[group])
}

// wakeWildcard wakes one waiter of every class that waits for any partition.
func (g *waitSet) wakeWildcard(r Reason) {
	for _, c := range g.wild {
		c.signal(r)
	}
}

// find returns the class of a topic, or nil if it has no waiters.
func (g *waitSet) find(t Topic) *class {
	if t.Partition == "" {
		return g.wild[t.Class]
	}
	return g.partitions[t.Partition][t.Class]
}

// join adds a user to the class of a topic, creating the class if necessary.
func (g *waitSet) join(t Topic) *class {
	classes := g.wild
	if t.Partition != "" {
		if classes = g.partitions[t.Partition]; classes == nil {
			classes = make(map[string]*class)
			g.partitions[t.Partition] = classes
		}
	}
	c := classes[t.Class]
	if c == nil {
		c = &class{}
		classes[t.Class] = c
	}
	g.users++
	c.users++
	return c
}

// leave undoes join, and removes the class if it has no users left.
func (g *waitSet) leave(t Topic, c *class) {
	g.users--
	c.users--
	c.missed = min(c.missed, c.users)
	if c.users == 0 {
		if t.Partition == "" {
			delete(g.wild, t.Class)
		} else if delete(g.partitions[t.Partition], t.Class); len(g.partitions[t.Partition]) == 0 {
			delete(g.partitions, t.Partition)
		}
	}
	g.retire()
}

// retire removes the set from the hub if it has no users and no pending tick.
func (g *waitSet) retire() {
	if g.users == 0 && g.timer == nil {
		delete(g.hub.sets, g.scope)
	}
}

// wakeAll wakes every waiter.
func (g *waitSet) wakeAll() {
	for _, c := range g.wild {
		c.wakeAll()
	}
	for _, classes := range g.partitions {
		for _, c := range classes {
			c.wakeAll()
		}
	}
}

// stop cancels the pending tick and wakes every idle waiter.
func (g *waitSet) stop() {
	if g.timer != nil {
		g.timer.Stop()
		g.timer = nil
	}
	clear(g.recent)
	for _, c := range g.wild {
		c.wakeIdle()
	}
	for _, classes := range g.partitions {
		for _, c := range classes {
			c.wakeIdle()
		}
	}
}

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

// Sleeper receives the wakes of a waiter. Woken is called from any goroutine, with the hub's lock
// held, when an idle waiter is woken. It must not block.
type Sleeper interface{ Woken() }

// SleeperFunc adapts a function to the Sleeper interface.
type SleeperFunc func()

// Woken calls f.
func (f SleeperFunc) Woken() { f() }

// Waiter is one registered long poll. It must be used by one goroutine at a time, in this order:
//
//	Register, check, [if empty: Rest, wait for Woken, Begin, check]..., Close
type Waiter struct {
	hub   *Hub
	set   *waitSet
	class *class
	topic Topic
	owner Sleeper

	// Hub.mu protects these fields.
	idle       bool // the waiter is in its class's idle list
	prev, next *Waiter
	reason     Reason // the wake that no completed check has consumed yet, or 0
}

// Begin returns the reason for the current wake. Call it before the check that follows a wake.
func (w *Waiter) Begin() Reason {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	return w.reason
}

// Rest is called after a check found nothing. It returns true if the caller should check again
// immediately, because an announcement arrived in the meantime or the hub was closed. Otherwise the
// waiter is idle, and Woken may already be running.
func (w *Waiter) Rest() (again bool) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.reason = w.class.take()
	if w.reason != 0 || w.hub.closed {
		return true
	}
	w.class.push(w)
	return false
}

// Served is called after a check found messages. If the wake named no partition, there may be more,
// so it wakes the next waiter.
func (w *Waiter) Served() {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	if w.reason&Wide != 0 {
		w.class.signal(w.reason & (Wide | Found))
	}
	w.reason = 0
}

// Pass wakes another waiter of the class. Call it when there are more messages than this one will
// take.
func (w *Waiter) Pass() {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.class.signal(Partition)
}

// Close unregisters the waiter. A wake that it has not consumed goes to the next waiter of the
// class, so that it is not lost.
func (w *Waiter) Close() {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	if w.idle {
		w.class.remove(w)
		w.idle = false
	} else if w.reason != 0 {
		w.class.signal(w.reason)
	}
	w.set.leave(w.topic, w.class)
}
