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

	"github.com/queenmq/queen/pkg/logging"
)

const (
	shardCount = 16
	// bytesPerID is what a partition is expected to cost before it is read; sealed ids
	// cost less.
	bytesPerID = 8
	// admitShare is how full the budget may be of partitions that are let in; the rest
	// is room for them to grow.
	admitShare = 0.9
	// idle is how long a partition nobody used is kept against one that needs room.
	idle = 5 * time.Second

	warnEvery = time.Minute
)

// budget is the partitions, and the bytes they are charged for.
type budget struct {
	limit    int64
	used     atomic.Int64
	evicted  atomic.Int64
	admits   sync.Mutex
	seed     maphash.Seed
	shards   [shardCount]shard
	warnings limiter
}

type shard struct {
	mu         sync.Mutex
	partitions *simplelru.LRU[Partition, *entry] // in order of their marks
}

func (b *budget) init(limit int64) error {
	b.limit, b.seed = limit, maphash.MakeSeed()
	for i := range b.shards {
		// The bytes are the bound, not the number.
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

// find returns the entry of a partition, if there is one.
func (b *budget) find(partition Partition) *entry {
	s := b.shardOf(partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	e, _ := s.partitions.Peek(partition)
	return e
}

// peek returns the entry of a partition for a mark, if there is one.
func (b *budget) peek(partition Partition, now time.Time) *entry {
	s := b.shardOf(partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.partitions.Get(partition)
	if ok {
		e.used.Store(now.UnixNano())
	}
	return e
}

// entry returns the entry of a partition, a new one if need be. When there is no room
// even for that, it is one that nobody remembers, barred.
func (b *budget) entry(partition Partition, now time.Time) *entry {
	if e := b.peek(partition, now); e != nil {
		return e
	}
	e := newEntry(partition)
	e.used.Store(now.UnixNano())
	e.charged = e.overhead()
	if !b.reserve(e.charged, float64(b.limit), now, nil) {
		e.barred = now.Add(cooldown)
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

// reserve counts n bytes more, if they fit below a limit once idle partitions are
// evicted.
func (b *budget) reserve(n int64, limit float64, now time.Time, keep *entry) bool {
	b.admits.Lock()
	defer b.admits.Unlock()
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

// settle counts what a partition has grown beyond its reservation.
func (b *budget) settle(n int64) { b.used.Add(n) }

// evict drops the partition whose last mark is the longest ago, if that is long
// enough.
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
		return true // dropped by somebody else: look again
	}
	s.partitions.Remove(victim.partition)
	s.mu.Unlock()
	b.settle(victim.bury())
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
		b.settle(e.bury())
	}
}

// known lists the partitions that fit.
func (b *budget) known(fits func(Partition) bool) []Partition {
	var out []Partition
	for i := range b.shards {
		s := &b.shards[i]
		s.mu.Lock()
		for _, partition := range s.partitions.Keys() {
			if fits(partition) {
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

// charge counts what a partition has grown, and bars it when that does not fit.
func (c *Cache) charge(e *entry, grown int64) {
	c.settle(grown)
	if grown <= 0 || c.used.Load() <= c.limit {
		return
	}
	if !c.reserve(0, float64(c.limit), c.now(), e) {
		c.suppress(context.Background(), e)
	}
}

// suppress bars a partition and says so, once a minute.
func (c *Cache) suppress(ctx context.Context, e *entry) {
	now := c.now()
	c.settle(e.bar(now.Add(cooldown)))
	c.metrics.suppressed.Add(ctx, 1)
	if c.warnings.due(now) {
		c.log.WarnContext(ctx, "dedup cache too small: pushes to some lanes read their window anew",
			slog.String(logging.KeyQueue, e.partition.Queue), slog.String(logging.KeyPartition, e.partition.Partition), slog.Int64(logging.KeyLimitBytes, c.limit), slog.Int64(logging.KeyUsedBytes, c.used.Load()))
	}
}

// limiter lets one warning through at a time.
type limiter struct{ last atomic.Int64 }

func (l *limiter) due(now time.Time) bool {
	last := l.last.Load()
	return (last == 0 || now.UnixNano()-last >= int64(warnEvery)) && l.last.CompareAndSwap(last, now.UnixNano())
}
