package dedup

import (
	"context"
	"hash/maphash"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/queenmq/queen/services/internal/logging"
)

const (
	shardCount = 16
	// bytesPerID estimates the cost of a partition before it is read. Sealed ids cost less.
	bytesPerID = 8
	// admitShare is the fraction of the budget up to which new partitions are admitted. The rest is
	// left for their growth.
	admitShare = 0.9
	// idle is how long a partition must be unused before it can be evicted.
	idle = 5 * time.Second

	warnEvery = time.Minute
)

// budget holds the entries and accounts for their memory.
type budget struct {
	limit     int64
	used      atomic.Int64
	evicted   atomic.Int64
	reserveMu sync.Mutex // makes reserve's check and update of used atomic; taken before shard.mu and entry.mu
	seed      maphash.Seed
	shards    [shardCount]shard
	warnings  limiter
}

type shard struct {
	mu         sync.Mutex                        // protects partitions; never held with entry.mu
	partitions *simplelru.LRU[Partition, *entry] // ordered by the last call to Mark
}

func (b *budget) init(limit int64) error {
	b.limit, b.seed = limit, maphash.MakeSeed()
	for i := range b.shards {
		// The limit is on bytes, not on the number of entries.
		l, err := simplelru.NewLRU[Partition, *entry](math.MaxInt, nil)
		if err != nil {
			return err
		}
		b.shards[i].partitions = l
	}
	return nil
}

func (b *budget) shardOf(partition Partition) *shard {
	return &b.shards[maphash.Comparable(b.seed, partition)%shardCount]
}

// find returns the entry of a partition or nil, without counting it as used.
func (b *budget) find(partition Partition) *entry {
	s := b.shardOf(partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	e, _ := s.partitions.Peek(partition)
	return e
}

// touch returns the entry of a partition or nil, and records that it was used.
func (b *budget) touch(partition Partition, now time.Time) *entry {
	s := b.shardOf(partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.partitions.Get(partition)
	if ok {
		e.used.Store(now.UnixNano())
	}
	return e
}

// entry returns the entry of a partition, creating it if necessary. If even an empty entry does not
// fit, it returns a suppressed entry that is not stored.
func (b *budget) entry(partition Partition, now time.Time) *entry {
	if e := b.touch(partition, now); e != nil {
		return e
	}
	e := newEntry(partition)
	e.used.Store(now.UnixNano())
	e.charged = e.overhead()
	if !b.reserve(e.charged, float64(b.limit), now, nil) {
		e.suppressedUntil = now.Add(cooldown)
		return e
	}
	s := b.shardOf(partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	if other, ok := s.partitions.Get(partition); ok {
		b.used.Add(-e.charged)
		return other
	}
	s.partitions.Add(partition, e)
	return e
}

// reserve adds n bytes to the usage if they fit below limit, evicting idle partitions other than
// keep as needed.
func (b *budget) reserve(n int64, limit float64, now time.Time, keep *entry) bool {
	b.reserveMu.Lock()
	defer b.reserveMu.Unlock()
	for float64(b.used.Load()+n) > limit {
		if !b.evict(now, keep) {
			return false
		}
	}
	b.used.Add(n)
	return true
}

// admit reserves the memory of a cold partition.
func (b *budget) admit(e *entry, n int64, now time.Time) bool {
	return b.reserve(n, admitShare*float64(b.limit), now, e)
}

// account adds n bytes, which may be negative, to the usage without checking the limit.
func (b *budget) account(n int64) { b.used.Add(n) }

// evict drops the least recently used partition, provided that it has been idle long enough.
func (b *budget) evict(now time.Time, keep *entry) bool {
	var victim *entry
	for i := range b.shards {
		s := &b.shards[i]
		s.mu.Lock()
		if _, e, ok := s.partitions.GetOldest(); ok && e != keep && (victim == nil || e.used.Load() < victim.used.Load()) {
			victim = e
		}
		s.mu.Unlock()
	}
	if victim == nil || now.Sub(time.Unix(0, victim.used.Load())) < idle {
		return false
	}
	s := b.shardOf(victim.partition)
	s.mu.Lock()
	if e, ok := s.partitions.Peek(victim.partition); !ok || e != victim {
		s.mu.Unlock()
		return true // it was removed concurrently, so the caller checks the usage again
	}
	s.partitions.Remove(victim.partition)
	s.mu.Unlock()
	b.account(victim.discard())
	b.evicted.Add(1)
	return true
}

// remove drops one partition.
func (b *budget) remove(partition Partition) {
	s := b.shardOf(partition)
	s.mu.Lock()
	e, ok := s.partitions.Peek(partition)
	s.partitions.Remove(partition)
	s.mu.Unlock()
	if ok {
		b.account(e.discard())
	}
}

// known returns the cached partitions for which match returns true.
func (b *budget) known(match func(Partition) bool) []Partition {
	var out []Partition
	for i := range b.shards {
		s := &b.shards[i]
		s.mu.Lock()
		for _, partition := range s.partitions.Keys() {
			if match(partition) {
				out = append(out, partition)
			}
		}
		s.mu.Unlock()
	}
	return out
}

// partitions counts the entries.
func (b *budget) partitions() int64 {
	n := 0
	for i := range b.shards {
		s := &b.shards[i]
		s.mu.Lock()
		n += s.partitions.Len()
		s.mu.Unlock()
	}
	return int64(n)
}

// charge accounts for a partition's growth, and suppresses the partition if it no longer fits.
func (c *Cache) charge(e *entry, grown int64) {
	c.account(grown)
	if grown <= 0 || c.used.Load() <= c.limit {
		return
	}
	if !c.reserve(0, float64(c.limit), c.now(), e) {
		c.suppress(context.Background(), e)
	}
}

// suppress stops caching a partition for the cooldown period, and warns at most once a minute.
func (c *Cache) suppress(ctx context.Context, e *entry) {
	now := c.now()
	c.account(e.suppress(now.Add(cooldown)))
	c.metrics.suppressed.Add(ctx, 1)
	if c.warnings.due(now) {
		c.log.WarnContext(ctx, "dedup cache too small: some partitions are read from the database on every push",
			slog.String(logging.KeyTenant, e.partition.Tenant.String()), slog.String(logging.KeyQueue, e.partition.Queue), slog.String(logging.KeyPartition, e.partition.Partition),
			slog.Int64(logging.KeyLimitBytes, c.limit), slog.Int64(logging.KeyUsedBytes, c.used.Load()))
	}
}

// limiter allows one warning per warnEvery.
type limiter struct{ last atomic.Int64 }

func (l *limiter) due(now time.Time) bool {
	last := l.last.Load()
	return (last == 0 || now.UnixNano()-last >= int64(warnEvery)) && l.last.CompareAndSwap(last, now.UnixNano())
}
