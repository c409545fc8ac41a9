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
