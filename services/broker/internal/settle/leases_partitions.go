package settle

import (
	"bytes"
	"slices"
	"time"
	"unique"

	"github.com/google/uuid"
)

// covered holds the cursors of one lease, sorted by partition id. A released cursor keeps its place
// and loses its group, so that a release moves nothing.
type covered struct {
	keys []key
	live int // keys that have not been released
}

func byPartition(k key, id uuid.UUID) int { return bytes.Compare(k.partition[:], id[:]) }

func (c covered) cost(worker string) int64 {
	return int64(leaseBytes + len(worker) + len(c.keys)*partitionBytes)
}

// Keep records a new or renewed lease, with all partitions on which it may be live. They are stored
// together, because a renewal trusts that none is missing.
func (r *Registry) Keep(worker string, partitions []LeasedPartition, lease time.Duration) {
	if r == nil || worker == "" || len(partitions) == 0 {
		return
	}
	c := covered{keys: make([]key, len(partitions)), live: len(partitions)}
	for i, l := range partitions {
		c.keys[i] = key{l.Partition, unique.Make(l.Group)}
	}
	slices.SortFunc(c.keys, func(a, b key) int { return byPartition(a, b.partition) })
	now := r.now()
	r.leasesOf(worker).put(worker, c, c.cost(worker), now, now.Add(lease+LeaseSlack))
}

// Released records that a lease has ended on one of its partitions.
func (r *Registry) Released(partition uuid.UUID, group, worker string) {
	if r == nil || worker == "" {
		return
	}
	k := key{partition, unique.Make(group)}
	r.leasesOf(worker).change(worker, func(c covered) (covered, bool) {
		i, _ := slices.BinarySearchFunc(c.keys, partition, byPartition)
		for ; i < len(c.keys) && c.keys[i].partition == partition; i++ {
			if c.keys[i] == k {
				c.keys[i] = key{partition: partition}
				c.live--
			}
		}
		return c, c.live > 0
	})
}

// Partitions returns all partitions on which a lease may be live, in the order of their ids. ok is
// false if the lease is unknown.
func (r *Registry) Partitions(worker string) (partitions []LeasedPartition, ok bool) {
	if r == nil {
		return nil, false
	}
	r.leasesOf(worker).view(worker, r.now(), func(c covered) {
		partitions, ok = make([]LeasedPartition, 0, c.live), true
		for _, k := range c.keys {
			if k != (key{partition: k.partition}) {
				partitions = append(partitions, LeasedPartition{k.partition, k.group.Value()})
			}
		}
	})
	return partitions, ok
}
