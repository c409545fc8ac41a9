package settle

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"slices"
	"time"
	"unique"

	"github.com/google/uuid"
)

// Limits of the registry.
const (
	// LeaseSlack is how long an entry is kept after its lease expires.
	LeaseSlack = 10 * time.Second
	// sweepEvery is the shortest interval between two scans for expired entries.
	sweepEvery = 5 * time.Second

	shardCount = 16

	// Sizes of entries in bytes, including the LRU's overhead and excluding strings.
	batchBytes     = 288
	leaseBytes     = 240
	partitionBytes = 24
)

// RegistryConfig holds the settings of a Registry.
type RegistryConfig struct {
	// Bytes bounds the memory of the registry.
	Bytes int64
	// Now is the clock (default time.Now).
	Now func() time.Time
}

// LeasedPartition identifies one cursor that a lease covers.
type LeasedPartition struct {
	Partition uuid.UUID
	Group     string
}

type key struct {
	partition uuid.UUID
	group     unique.Handle[string]
}

// leasedBatch describes the messages that a lease delivered from one partition.
type leasedBatch struct {
	worker string
	end    int64
	count  int
	ids    fingerprint
}

// Taken is a batch that Take matched and removed.
type Taken struct {
	End int64 // the last offset of the batch

	key     key
	batch   leasedBatch
	expires time.Time
}

// Registry records delivered batches and their leases. It is safe for concurrent use, and a nil
// Registry stores nothing.
type Registry struct {
	now     func() time.Time
	mix     *mixer
	seed    maphash.Seed
	batches [shardCount]*shard[key, leasedBatch]
	leases  [shardCount]*shard[string, covered]
}

// Bytes returns the approximate memory use of the registry.
func (r *Registry) Bytes() (n int64) {
	if r == nil {
		return 0
	}
	for i := range r.batches {
		n += r.batches[i].size() + r.leases[i].size()
	}
	return n
}

// NewRegistry builds a Registry.
func NewRegistry(cfg RegistryConfig) *Registry {
	r := &Registry{now: cfg.Now, mix: newMixer(), seed: maphash.MakeSeed()}
	if r.now == nil {
		r.now = time.Now
	}
	// Batches and leases get half of the memory each.
	each := cfg.Bytes / shardCount / 2
	for i := range shardCount {
		r.batches[i] = newShard[key, leasedBatch](each, r.now())
		r.leases[i] = newShard[string, covered](each, r.now())
	}
	return r
}

func (r *Registry) batchesOf(k key) *shard[key, leasedBatch] {
	// The last bytes of a UUID are random in every version that is used.
	return r.batches[binary.BigEndian.Uint32(k.partition[12:])%shardCount]
}

func (r *Registry) leasesOf(worker string) *shard[string, covered] {
	return r.leases[maphash.String(r.seed, worker)%shardCount]
}

// Delivered records one leased batch. hashes holds the 16-byte hashes of all frames delivered from
// the partition, end is the batch's last offset, and the lease lasts for lease from now. Of its
// arguments, only worker is retained. A batch with a repeated hash removes its predecessor but is
// not stored.
func (r *Registry) Delivered(partition uuid.UUID, group, worker string, end int64, hashes []byte, lease time.Duration) {
	if r == nil || len(hashes) < hashSize || worker == "" {
		return
	}
	now, k := r.now(), key{partition, unique.Make(group)}
	expires := now.Add(lease + LeaseSlack)
	m := r.batchesOf(k)
	ids, ok := r.mix.distinct(hashes)
	if !ok {
		m.drop(k)
		return
	}
	m.put(k, leasedBatch{worker: worker, end: end, count: len(hashes) / hashSize, ids: ids}, batchCost(worker), now, expires)
}

func batchCost(worker string) int64 { return int64(batchBytes + len(worker)) }

// Match reports whether hashes are exactly the batch that was delivered under the lease worker. If
// so, it removes the batch and returns its last offset.
func (r *Registry) Match(partition uuid.UUID, group, worker string, hashes [][hashSize]byte) (end int64, ok bool) {
	t, ok := r.Take(partition, group, worker, hashes, nil)
	return t.End, ok
}

// Take is like Match, but the caller can undo it with PutBack. Unless offsets is nil, it must hold
// the offset of every message.
func (r *Registry) Take(partition uuid.UUID, group, worker string, hashes [][hashSize]byte, offsets []int64) (t Taken, ok bool) {
	if r == nil || worker == "" {
		return Taken{}, false
	}
	k := key{partition, unique.Make(group)}
	m := r.batchesOf(k)
	it, ok := m.get(k, r.now())
	b := it.value
	if !ok || b.worker != worker || b.count != len(hashes) || !r.mix.matches(&b, hashes, offsets) {
		return Taken{}, false
	}
	// Only one of two concurrent acks may take the batch.
	if !m.take(k, func(held leasedBatch) bool { return held == b }) {
		return Taken{}, false
	}
	return Taken{End: b.end, key: k, batch: b, expires: it.expires}, true
}

// PutBack restores a batch, unless the partition has been delivered again. The caller must be
// certain that no part of the batch was committed.
func (r *Registry) PutBack(t Taken) {
	if r == nil {
		return
	}
	r.batchesOf(t.key).restore(t.key, item[leasedBatch]{t.batch, batchCost(t.batch.worker), t.expires}, r.now())
}

// Forget removes the batch of a lease. Call it before any database operation on the lease other
// than an ack of the whole batch. With an empty worker it removes the batch of any lease.
func (r *Registry) Forget(partition uuid.UUID, group, worker string) {
	if r == nil {
		return
	}
	k := key{partition, unique.Make(group)}
	r.batchesOf(k).take(k, func(held leasedBatch) bool { return worker == "" || held.worker == worker })
}

// Foreign reports whether a lease is unknown, which usually means that another broker issued it.
func (r *Registry) Foreign(worker string) bool {
	if r == nil {
		return false
	}
	_, known := r.leasesOf(worker).get(worker, r.now())
	return !known
}

// Reset drops all batches and leases.
func (r *Registry) Reset() {
	for i := range shardCount {
		r.batches[i].reset()
		r.leases[i].reset()
	}
}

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
