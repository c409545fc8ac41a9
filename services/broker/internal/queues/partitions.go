package queues

import (
	"errors"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/wire"
)

// PartitionsDefault is the number of partition names that a broker caches, which take about 20 MB.
const PartitionsDefault = 65536

// Partition identifies a partition by name.
type Partition struct {
	Tenant    uuid.UUID
	Queue     string // empty if unknown, as after a discovery pop
	Partition string
}

// Partitions is an LRU cache of recently seen partitions. Partition ids are never reused, so an entry
// cannot become wrong. The names are used to wake waiters, so a missing entry only delays them
// until their next poll.
type Partitions struct {
	cache *lru.Cache[uuid.UUID, Partition]
}

// NewPartitions returns a cache of the given size, which must be positive.
func NewPartitions(size int) *Partitions {
	c, _ := lru.New[uuid.UUID, Partition](size)
	return &Partitions{cache: c}
}

// Put stores a partition. An entry without a queue never replaces an existing one.
func (m *Partitions) Put(id uuid.UUID, partition Partition) {
	id = wire.LogOf(id)
	if known, ok := m.cache.Get(id); ok && (known == partition || partition.Queue == "") {
		return
	}
	m.cache.Add(id, partition)
}

// Get returns the names for a partition id, if they are cached. A nil Partitions is empty.
func (m *Partitions) Get(id uuid.UUID) (Partition, bool) {
	if m == nil {
		return Partition{}, false
	}
	return m.cache.Get(wire.LogOf(id))
}

// Queue returns the statistics key for a partition: its queue if that is cached, and otherwise its
// id. A nil Partitions is empty.
func (m *Partitions) Queue(id uuid.UUID) collector.Key {
	if partition, ok := m.Get(id); ok && partition.Queue != "" {
		return collector.Queue(partition.Tenant, partition.Queue)
	}
	return collector.Lane(wire.LogOf(id))
}

// ParsePartitionID parses a partition id sent by a client. The error text is PostgreSQL's, because it is
// part of the HTTP API.
func ParsePartitionID(text string) (uuid.UUID, error) {
	id, err := uuid.Parse(text)
	if err != nil || len(text) > len("{}")+36 { // Parse also takes the urn form
		return uuid.Nil, errors.New(`invalid input syntax for type uuid: "` + text + `"`)
	}
	return id, nil
}
