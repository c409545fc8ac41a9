package collector

import (
	"encoding/binary"
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/store"
)

const (
	shardCount = 16
	// QueuesDefault is the number of queues tracked at once. At 200 bytes each, they take 7 MB.
	QueuesDefault = 32768
)

// Counts are the statistics of a queue or of the process.
type Counts = store.Counted

// Key identifies a queue. Counts for the zero Key go only to the process totals.
type Key struct {
	scope uuid.UUID // the tenant, or the partition id if queue is empty
	queue string
}

// Queue returns the key of a queue, or the zero Key if name is empty.
func Queue(tenant uuid.UUID, name string) Key {
	if name == "" {
		return Key{}
	}
	return Key{tenant, name}
}

// Lane returns the key for a partition of which only the id is known. The database resolves it to a
// queue during the flush.
func Lane(id uuid.UUID) Key { return Key{scope: id} }

// Name returns the queue name, or "" if only a partition id is known.
func (k Key) Name() string { return k.queue }

// Tenant returns the queue's tenant. It is only valid if the key has a name.
func (k Key) Tenant() uuid.UUID { return k.scope }

func (k *Key) isZero() bool { return k.queue == "" && k.scope == uuid.Nil }

// Counters hold the statistics of a process since the last flush. They are safe for concurrent use.
// A nil *Counters discards all counts.
type Counters struct {
	seed        maphash.Seed
	perShard    int
	shards      [shardCount]shard
	deadLetters atomic.Int64
	failures    atomic.Int64
	parked      atomic.Int64
	dropped     atomic.Int64  // counts not attributed to a queue because a shard was full
	full        chan struct{} // signalled when a shard is full
}

// shard holds a subset of the queues and their share of the process totals.
type shard struct {
	mu     sync.Mutex // protects total, past, queues and their entries
	total  Counts     // since the last flush
	past   Counts     // before the last flush
	queues map[Key]*entry
	_      [64]byte // so that shards do not share a cache line
}

type entry struct {
	counts   Counts
	reported Traffic // the part of counts that Busiest has reported; negative if a flush took unreported counts
	parked   int64   // pops currently waiting
}

// NewCounters returns counters that track at most the given number of queues at once.
func NewCounters(queues int) *Counters {
	c := &Counters{seed: maphash.MakeSeed(), perShard: max(queues/shardCount, 1), full: make(chan struct{}, 1)}
	for i := range c.shards {
		c.shards[i].queues = make(map[Key]*entry)
	}
	return c
}

// Add adds n to a queue and to the process totals.
func (c *Counters) Add(k Key, n *Counts) {
	if c == nil {
		return
	}
	s := c.shardOf(&k)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total.Add(n)
	if e := c.entry(s, &k); e != nil {
		e.counts.Add(n)
	}
}

// AddTally records one request for all queues that it touched. The counts in request are added to
// each queue, and once to the process totals. Partitions known only by id usually belong to one
// queue, so request is added only to the first of them.
func (c *Counters) AddTally(t *Tally, request *Counts) {
	if c == nil {
		return
	}
	if t.count == 0 {
		c.Add(Key{}, request)
		return
	}
	nameless := false
	for i := range t.count {
		p := t.at(i)
		counts := p.key.queue != "" || !nameless
		nameless = nameless || p.key.queue == ""
		s := c.shardOf(&p.key)
		s.mu.Lock()
		s.total.Add(&p.counts)
		if i == 0 {
			s.total.Add(request)
		}
		if e := c.entry(s, &p.key); e != nil {
			e.counts.Add(&p.counts)
			if counts {
				e.counts.Add(request)
			}
		}
		s.mu.Unlock()
	}
}

// Park records a waiting pop. It reports whether the pop was attributed to its queue. The caller
// must pass that result to Unpark.
func (c *Counters) Park(k Key) (known bool) {
	if c == nil {
		return false
	}
	c.parked.Add(1)
	s := c.shardOf(&k)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := c.entry(s, &k)
	if e != nil {
		e.parked++
	}
	return e != nil
}

// Unpark reverses a Park.
func (c *Counters) Unpark(k Key, known bool) {
	if c == nil {
		return
	}
	c.parked.Add(-1)
	if !known {
		return
	}
	s := c.shardOf(&k)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queues[k].parked-- // an entry with parked pops is never evicted
}

// DeadLettered counts a dead-lettered message.
func (c *Counters) DeadLettered() {
	if c != nil {
		c.deadLetters.Add(1)
	}
}

// DatabaseFailed counts a failed database call.
func (c *Counters) DatabaseFailed() {
	if c != nil {
		c.failures.Add(1)
	}
}

func (c *Counters) shardOf(k *Key) *shard {
	h := uint64(binary.BigEndian.Uint32(k.scope[12:])) // the last bytes of an id are random
	if k.queue != "" {
		h = maphash.String(c.seed, k.queue)
	}
	return &c.shards[h%shardCount]
}

// entry returns the entry of a queue, creating it if the shard has room. The caller must hold s.mu.
func (c *Counters) entry(s *shard, k *Key) *entry {
	if k.isZero() {
		return nil
	}
	if e := s.queues[*k]; e != nil {
		return e
	}
	if len(s.queues) >= c.perShard {
		c.dropped.Add(1)
		select {
		case c.full <- struct{}{}:
		default:
		}
		return nil
	}
	e := &entry{}
	// Clone the name, which may point into a request buffer that is reused.
	s.queues[Key{k.scope, strings.Clone(k.queue)}] = e
	return e
}

// take moves all counts into f. It evicts queues that have no new counts and no waiting pops.
func (c *Counters) take(f *store.MetricsFlush) {
	for i := range c.shards {
		c.shards[i].take(f)
	}
	f.Worker.DeadLetters, f.Worker.DatabaseErrors = c.deadLetters.Swap(0), c.failures.Swap(0)
	f.Worker.Parked = c.parked.Load()
}

// Totals returns the statistics of the process since it started.
func (c *Counters) Totals() (t Counts) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		t.Add(&s.past)
		t.Add(&s.total)
		s.mu.Unlock()
	}
	return t
}

// Waiting returns the number of waiting pops by queue name and in total. The total is larger than
// the sum if some queues are not tracked or some pops name no queue.
func (c *Counters) Waiting() (byQueue map[string]int64, all int64) {
	byQueue, all = map[string]int64{}, c.parked.Load()
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		for k, e := range s.queues {
			if e.parked > 0 {
				byQueue[k.queue] += e.parked
			}
		}
		s.mu.Unlock()
	}
	return byQueue, all
}

func (s *shard) take(f *store.MetricsFlush) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.Worker.Add(&s.total)
	s.past.Add(&s.total)
	s.total = Counts{}
	for k, e := range s.queues {
		if e.parked == 0 && e.counts == (Counts{}) {
			delete(s.queues, k)
			continue
		}
		f.Queues = append(f.Queues, row(k, e))
		taken := trafficOf(&e.counts)
		e.reported.sub(&taken)
		e.counts = Counts{}
	}
}

func row(k Key, e *entry) store.QueueMetrics {
	m := store.QueueMetrics{Counted: e.counts, Parked: e.parked}
	if k.queue == "" {
		m.Partition = &k.scope
	} else {
		m.Tenant, m.Queue = &k.scope, &k.queue
	}
	return m
}
