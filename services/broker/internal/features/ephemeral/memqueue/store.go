package memqueue

import (
	"bytes"
	"container/list"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wire"
)

// Key identifies a queue.
type Key struct {
	Tenant uuid.UUID
	Queue  string
}

// Options are the options in force for a queue.
type Options struct {
	MaxBytes     int64  `json:"maxBytes"`
	MaxLength    int    `json:"maxLength"`
	Policy       string `json:"policy"`
	TTLSeconds   int    `json:"ttlSeconds"`
	LeaseSeconds int    `json:"leaseSeconds"`
	RetryLimit   int    `json:"retryLimit"`
	WindowBuffer Window `json:"windowBuffer"`
}

// Window makes a waiting pop collect Count messages, for at most Ms after the first. A zero field
// sets no bound, and the zero Window is off.
type Window struct {
	Ms    int `json:"ms"`
	Count int `json:"count"`
}

// Allowance holds the limits of a call. The zero value has none.
type Allowance struct {
	Bytes, Queues *int64 // the tenant's quota
	// Room limits the bytes of a pop's response. A larger batch is a *RoomError, unless Shorten is set
	// and its first message fits.
	Room    int
	Shorten bool
	// NoCreate makes a pop wait for a missing queue instead of creating it.
	NoCreate bool
}

// Config holds the settings of a Store.
type Config struct {
	MaxBytes int64
	Defaults Options // of implicit queues
	// Idle is how long an empty implicit queue, or an empty partition with cursors, outlives its last
	// use. 0 means for ever.
	Idle time.Duration
	// Owns reports whether this broker owns a queue. It is called under the lock, so that no queue
	// can be filled after Disown has passed it.
	Owns func(Key) bool
	// Park reserves the place of a waiting pop, and Unpark returns it.
	Park   func() error
	Unpark func()
}

// ErrMoved is the error for a queue that this broker does not own.
var ErrMoved = &wire.EphemeralError{Code: wire.CodeEphemeralOwnerMoved, Text: "the queue is moving to another broker; try again"}

// Store holds the queues. It is safe for concurrent use.
type Store struct {
	cfg   Config
	epoch string
	began time.Time
	kick  chan struct{} // tells Run of an earlier deadline

	// mu protects the fields below and everything that they refer to. Payloads are immutable, and are
	// copied in and out without it.
	mu         sync.Mutex
	now        int64 // nanoseconds since began, as of the last lock
	queues     tree[Key, queue]
	tenants    tree[uuid.UUID, usage]
	deadlines  tree[position, queue] // by due and id
	retaining  tree[position, queue] // those with retained messages, by the ids of usage and queue
	awaited    tree[Key, list.List]  // of chan struct{}: the pops that wait for each deleted queue
	used       int64                 // all charged bytes
	retained   int64                 // the part of used that retained messages take
	seq        int64                 // the last sequence number or id
	disownedAt int64                 // seq when a queue last moved away
	generation int64                 // see BeginReload
	counts     Counts
}

// usage is what a tenant has on this broker.
type usage struct {
	id               int64
	cost             int64 // all charged bytes
	bytes            int64 // payloads of live messages
	queues, declared int64
}

// New returns an empty Store with a new epoch.
func New(cfg Config) *Store {
	return &Store{
		cfg: cfg, epoch: fmt.Sprintf("%016x", rand.Uint64()), began: time.Now(), kick: make(chan struct{}, 1),
		queues: newTree[queue](compareKeys), tenants: newTree[usage](func(a, b uuid.UUID) int { return bytes.Compare(a[:], b[:]) }),
		deadlines: newTree[queue](comparePositions), retaining: newTree[queue](comparePositions), awaited: newTree[list.List](compareKeys),
	}
}

// Epoch distinguishes the message ids of this process from those of all others.
func (s *Store) Epoch() string { return s.epoch }

func (s *Store) lock() {
	s.mu.Lock()
	s.now = int64(time.Since(s.began)) + 1 // 0 means "never" in several fields
}

func (s *Store) nextID() int64 {
	s.seq++
	return s.seq
}

// find returns a queue after applying what is due in it, or nil.
func (s *Store) find(key Key) *queue {
	if q := s.queues.get(key); q != nil && q.catchUp() {
		return q
	}
	return nil
}

func (s *Store) usageOf(tenant uuid.UUID) usage {
	if u := s.tenants.get(tenant); u != nil {
		return *u
	}
	return usage{}
}

// admitQueue checks that a tenant may have another queue, and that the queue and more bytes fit.
func (s *Store) admitQueue(key Key, allowed Allowance, more int64, p purpose) error {
	if most := allowed.Queues; most != nil && s.usageOf(key.Tenant).queues >= *most {
		return wire.EphemeralErrorf(wire.CodeEphemeralQuota, "the tenant's quota allows %d ephemeral queues", *most)
	}
	return s.makeRoom(key.Tenant, allowed, queueCost+nameCost(key.Queue)+more, p)
}

// create adds an implicit queue.
func (s *Store) create(key Key) *queue {
	key.Queue = strings.Clone(key.Queue) // it may be part of a request
	q := &queue{
		store: s, key: key, id: s.nextID(), options: s.cfg.Defaults, usage: s.tenants.get(key.Tenant), usedAt: s.now, due: math.MaxInt64,
		messages: newIndex[message](), partitions: newTree[partition](strings.Compare), groups: newTree[group](strings.Compare),
		leases: newTree[delivery](comparePositions), retained: newTree[message](comparePositions), named: newTree[partition](comparePositions),
	}
	if q.usage == nil {
		q.usage = &usage{id: q.id}
		s.tenants.Put(key.Tenant, q.usage)
	}
	q.usage.queues++
	q.charge(queueCost + nameCost(key.Queue))
	s.queues.Put(key, q)
	s.wakeAwaiting(key)
	return q
}

// remove drops a queue with all that it holds. Its waiting pops then wait for a new one.
func (s *Store) remove(q *queue) {
	s.queues.Remove(q.key)
	s.deadlines.Remove(position{q.due, q.id})
	s.retaining.Remove(position{q.usage.id, q.id})
	q.charge(-q.cost)
	s.retained -= q.retainedCost
	q.usage.bytes -= q.live.bytes
	if q.declared {
		q.usage.declared--
	}
	if q.usage.queues--; q.usage.queues == 0 {
		s.tenants.Remove(q.key.Tenant)
	}
	if q.removed = true; q.gone != nil {
		close(q.gone)
	}
}

// batchSize is the number of queues that a pass over many of them handles under one lock.
const batchSize = 256

// each calls visit for every queue, and lets other calls run in between.
func (s *Store) each(visit func(q *queue)) {
	for next, more := (Key{}), true; more; {
		more = false
		n := 0
		s.lock()
		for key, q := range s.queues.from(next) {
			if n++; n > batchSize {
				next, more = key, true
				break
			}
			visit(q)
		}
		s.mu.Unlock()
	}
}
