package signal

import (
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wire"
)

// Tick is the interval over which repeated wakes of one partition are coalesced. The first wake is
// delivered immediately, so a quiet partition sees no added latency.
const Tick = 5 * time.Millisecond

// Topic identifies what a waiter is waiting for. An empty Partition means a wildcard pop, and an
// empty Queue means a discovery pop.
type Topic struct {
	Tenant    uuid.UUID
	Queue     string
	Partition string
	// Class groups interchangeable waiters, and each wake goes to one waiter of every class. It is
	// the consumer group, combined with the labels for a discovery pop.
	Class string
}

// scope identifies a waitSet. An empty queue stands for the tenant's discovery pops.
type scope struct {
	tenant uuid.UUID
	queue  string
}

// Hub delivers announcements of new messages to the waiters that they concern. An announcement is
// only a hint, and does not guarantee that messages are available. The two logs of a partition are one topic.
type Hub struct {
	// mu protects the fields below and all wait sets, classes and waiters. It is held while
	// Sleeper.Woken runs, so it comes before any lock that Woken takes.
	mu     sync.Mutex
	sets   map[scope]*waitSet
	closed bool
	done   chan struct{}

	listener func(tenant uuid.UUID, queue, group string)
}

// NewHub returns an empty hub.
func NewHub() *Hub {
	return &Hub{sets: make(map[scope]*waitSet), done: make(chan struct{}), listener: func(uuid.UUID, string, string) {}}
}

// Listen has f called at once for every announcement that concerns the queue-wide pops of a group, or of all groups if
// group is empty. f must not block. Call Listen before the hub is used.
func (h *Hub) Listen(f func(tenant uuid.UUID, queue, group string)) { h.listener = f }

// Register adds a waiter in the busy state. Call it before checking for messages.
func (h *Hub) Register(t Topic, owner Sleeper) *Waiter {
	t.Partition = wire.UserName(t.Partition)
	w := &Waiter{hub: h, topic: t, owner: owner}
	h.mu.Lock()
	defer h.mu.Unlock()
	w.set = h.setOf(scope{t.Tenant, t.Queue})
	w.class = w.set.join(t)
	return w
}

// Wake announces that a partition may have messages. If partition is empty, it is unknown, and each
// waiter that finds messages wakes another. If queue is empty, only the tenant's discovery waiters
// are woken.
func (h *Hub) Wake(tenant uuid.UUID, queue, partition string) {
	h.listener(tenant, queue, "")
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return
	}
	if g := h.sets[scope{tenant, queue}]; g != nil && queue != "" {
		g.announce(wire.UserName(partition))
	}
	h.discover(tenant, queue, partition)
}

// Free wakes one wildcard waiter of a group after a lease was released. These wakes are not
// coalesced, because there is only one per batch.
func (h *Hub) Free(tenant uuid.UUID, queue, group string) {
	h.listener(tenant, queue, group)
	h.signal(Topic{Tenant: tenant, Queue: queue, Class: group}, Partition)
}

// FreePinned is like Free, but for the waiters of this particular partition and for the discovery
// waiters.
func (h *Hub) FreePinned(tenant uuid.UUID, queue, partition, group string) {
	if partition != "" {
		h.signal(Topic{Tenant: tenant, Queue: queue, Partition: partition, Class: group}, Partition)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.discover(tenant, queue, partition)
	}
}

// Unblock announces that a partition may have become available to one group without a write, because
// a hold ended or a cursor moved. An empty partition means any partition. The reason includes Found,
// so a waiter that ignores writes to a held partition checks too.
func (h *Hub) Unblock(tenant uuid.UUID, queue, partition, group string) {
	h.listener(tenant, queue, group)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return
	}
	if g := h.sets[scope{tenant, queue}]; g != nil && queue != "" {
		g.unblock(wire.UserName(partition), group)
	}
	h.discover(tenant, queue, partition)
}

// discover announces a partition to the tenant's discovery waiters. The caller holds h.mu.
func (h *Hub) discover(tenant uuid.UUID, queue, partition string) {
	g := h.sets[scope{tenant, ""}]
	if g == nil {
		return
	}
	key := partition
	if partition != "" && queue != "" {
		// Partitions of different queues may have the same name.
		key = queue + "\x1f" + partition
	}
	g.announce(key)
}

// Found wakes one waiter of a topic after a poll of the database found messages.
func (h *Hub) Found(t Topic) { h.signal(t, Found) }

// Due wakes the waiters of a topic one after another, until one of them finds nothing.
func (h *Hub) Due(t Topic) { h.signal(t, Found|Wide) }

// signal wakes one waiter of a topic.
func (h *Hub) signal(t Topic, r Reason) {
	t.Partition = wire.UserName(t.Partition)
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.sets[scope{t.Tenant, t.Queue}]
	if g == nil || h.closed {
		return
	}
	if c := g.find(t); c != nil {
		c.signal(r)
	}
}

// WakeAll wakes every idle waiter, and makes the busy ones check again before they become idle.
func (h *Hub) WakeAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, g := range h.sets {
		g.wakeAll()
	}
}

// WakeTenants is WakeAll for the waiters of some tenants.
func (h *Hub) WakeTenants(tenants map[uuid.UUID]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for at, g := range h.sets {
		if tenants[at.tenant] {
			g.wakeAll()
		}
	}
}

// Done returns a channel that is closed when the hub is closed.
func (h *Hub) Done() <-chan struct{} { return h.done }

// Close wakes all idle waiters, and prevents any waiter from becoming idle afterwards.
func (h *Hub) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return
	}
	h.closed = true
	close(h.done)
	for _, g := range h.sets {
		g.stop()
	}
}

func (h *Hub) setOf(p scope) *waitSet {
	g := h.sets[p]
	if g == nil {
		g = newWaitSet(h, p)
		h.sets[p] = g
	}
	return g
}
