package memqueue

import (
	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wire"
)

// Drops counts the messages that were given up, by cause.
type Drops struct {
	Bounds int64 `json:"bounds"`
	TTL    int64 `json:"ttl"`
	Retry  int64 `json:"retry"`
}

// Counts are the totals of a Store since its start.
type Counts struct {
	Pushed, Popped, Acked int64
	Wipes                 int64 // queues that were emptied because they moved
	Drops                 Drops
}

// Stats describes a Store.
type Stats struct {
	Counts
	Queues int
	// Bytes and RetainedBytes include overhead, and together stay within Config.MaxBytes.
	Bytes, RetainedBytes int64
}

// Stats returns the current statistics.
func (s *Store) Stats() Stats {
	s.lock()
	defer s.mu.Unlock()
	return Stats{Counts: s.counts, Queues: s.queues.Size(), Bytes: s.used - s.retained, RetainedBytes: s.retained}
}

// Summary is an entry of the list of queues. The Store leaves Owner empty.
type Summary struct {
	Queue      string  `json:"queue"`
	Tier       string  `json:"tier"`
	Owner      string  `json:"owner"`
	Depth      int     `json:"depth"`
	Bytes      int64   `json:"bytes"`
	Partitions int     `json:"partitions"`
	Groups     int     `json:"groups"`
	Drops      Drops   `json:"drops"`
	Options    Options `json:"options"`
}

// Page is part of a tenant's queues, with the numbers of all of them.
type Page struct {
	Queues             []Summary
	Implicit, Declared int64
}

func (q *queue) tier() string {
	if q.declared {
		return "declared"
	}
	return "implicit"
}

// List returns up to limit queues of a tenant whose names follow after.
func (s *Store) List(tenant uuid.UUID, after string, limit int) (page Page) {
	s.lock()
	defer s.mu.Unlock()
	for key, q := range s.queues.from(Key{tenant, after}) {
		if key.Tenant != tenant || len(page.Queues) == limit {
			break
		}
		if key.Queue != after && q.catchUp() {
			page.Queues = append(page.Queues, Summary{
				Queue: key.Queue, Tier: q.tier(), Depth: q.live.length, Bytes: q.live.bytes,
				Partitions: q.partitions.Size(), Groups: q.groups.Size(), Drops: q.drops, Options: q.options,
			})
		}
	}
	u := s.usageOf(tenant)
	page.Implicit, page.Declared = u.queues-u.declared, u.declared
	return page
}

// Depth is the backlog of a queue, or of one of its groups.
type Depth struct {
	Queue             string           `json:"queue"`
	Group             *string          `json:"group"`
	Tier              string           `json:"tier"`
	Pending           int              `json:"pending"`
	PartitionsPending int              `json:"partitionsPending"`
	Bytes             int64            `json:"bytes"`
	Partitions        []PartitionDepth `json:"partitions"`
	Groups            []GroupDepth     `json:"groups"`
	// Truncated says that one of the two lists was cut at wire.MaxEphemeralItems.
	Truncated bool `json:"truncated,omitempty"`
}

// PartitionDepth is the backlog in one partition.
type PartitionDepth struct {
	Partition string `json:"partition"`
	Pending   int    `json:"pending"`
	Bytes     int64  `json:"bytes"`
}

// GroupDepth is the backlog of one group, and the number of messages that were dropped before it
// received them.
type GroupDepth struct {
	Group   string `json:"group"`
	Pending int    `json:"pending"`
	Skipped int64  `json:"skipped"`
}

// Depth describes a queue. With a group, it counts the messages that the group could pop.
func (s *Store) Depth(key Key, groupName string) (*Depth, error) {
	s.lock()
	defer s.mu.Unlock()
	if !s.cfg.Owns(key) {
		return nil, ErrMoved
	}
	q := s.find(key)
	if q == nil {
		return nil, wire.EphemeralErrorf(wire.CodeEphemeralNotFound, "there is no ephemeral queue %q", key.Queue)
	}
	d := &Depth{
		Queue: key.Queue, Tier: q.tier(), Bytes: q.live.bytes, Partitions: []PartitionDepth{}, Groups: []GroupDepth{},
		Truncated: max(q.partitions.Size(), q.groups.Size()) > MaxEphemeralItems,
	}
	if groupName != "" {
		d.Group = &groupName
	}
	for name, r := range q.partitions.from("") {
		pending := q.pending(r, groupName)
		d.Pending += pending
		d.PartitionsPending += min(pending, 1)
		if len(d.Partitions) < MaxEphemeralItems {
			d.Partitions = append(d.Partitions, PartitionDepth{name, pending, r.live.bytes})
		}
	}
	for name, g := range q.groups.from("") {
		if len(d.Groups) == MaxEphemeralItems {
			break
		}
		d.Groups = append(d.Groups, GroupDepth{name, q.stored.length - g.taken, g.skipped})
	}
	return d, nil
}

func (q *queue) pending(r *partition, groupName string) int {
	if groupName == "" {
		return r.live.length
	}
	g := q.groups.get(groupName)
	if g == nil {
		return r.stored
	}
	c := g.cursorOn(r)
	if c == nil {
		c = &cursor{group: g, partition: r}
	}
	return q.ready(c, r.stored)
}
