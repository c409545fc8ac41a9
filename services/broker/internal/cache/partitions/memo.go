package partitions

import (
	"fmt"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/queenmq/queen/pkg/collector"
)

// SizeDefault is the default capacity of a Memo, which amounts to about 20 MB.
const SizeDefault = 65536

// Partition identifies a partition by name.
type Partition struct {
	Tenant    uuid.UUID
	Queue     string // empty if unknown, as after a discovery pop
	Partition string
}

// Memo is an LRU cache of recently seen partitions. Partition ids are never reused, so an entry
// cannot become wrong. The names are used to wake waiters, so a missing entry only delays them
// until their next poll.
type Memo struct {
	cache *lru.Cache[uuid.UUID, Partition]
}

// NewMemo returns a memo of the given size.
func NewMemo(size int) (*Memo, error) {
	c, err := lru.New[uuid.UUID, Partition](size)
	if err != nil {
		return nil, fmt.Errorf("create partition name cache: %w", err)
	}
	return &Memo{cache: c}, nil
}

// Put stores a partition. An entry without a queue never replaces an existing one.
func (m *Memo) Put(id uuid.UUID, partition Partition) {
	if known, ok := m.cache.Get(id); ok && (known == partition || partition.Queue == "") {
		return
	}
	m.cache.Add(id, partition)
}

// Get returns the names for a partition id, if they are cached. A nil Memo is empty.
func (m *Memo) Get(id uuid.UUID) (Partition, bool) {
	if m == nil {
		return Partition{}, false
	}
	return m.cache.Get(id)
}

// Queue returns the statistics key for a partition: its queue if that is cached, and otherwise its
// id. A nil Memo is empty.
func (m *Memo) Queue(id uuid.UUID) collector.Key {
	if partition, ok := m.Get(id); ok && partition.Queue != "" {
		return collector.Queue(partition.Tenant, partition.Queue)
	}
	return collector.Lane(id)
}
