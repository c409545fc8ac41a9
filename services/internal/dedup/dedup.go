package dedup

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/store"
)

const (
	// MaxSuspects is the largest number of sidecar rows that one Mark lists.
	MaxSuspects = 1024
	// MaxSuspectFrames is the largest number of frames in those rows, unless there is only one row.
	// Both limits keep the read under the partition lock to a few milliseconds.
	MaxSuspectFrames = 16384

	// WaitDefault is how long Cache.Mark waits for its partition to be read.
	WaitDefault = 5 * time.Second
	// ReadersDefault is the number of concurrent reads, each of which uses a connection.
	ReadersDefault = 4

	slack       = 5 // seconds for which ids are kept beyond the window
	pageOffsets = 32768
	stateTTL    = 30 * time.Second       // lifetime of a partition's cached id and window
	busyTTL     = 100 * time.Millisecond // lifetime of the cached tip while other brokers write to the partition
	absentTTL   = time.Second
	cooldown    = 30 * time.Second // how long a partition stays suppressed

	gapSmall  = 256   // gap that a state read closes, or that is left to SQL: a fraction of a millisecond of work
	gapLarge  = 16384 // gap left to SQL after slowAfter, about 10 ms of work at most
	slowAfter = 500 * time.Millisecond

	windowlessSize = 4096 // capacity of Cache.windowless
)

// Partition identifies a partition by name.
type Partition struct {
	Tenant           uuid.UUID
	Queue, Partition string
}

// Mark is a watermark up to which the cache has checked the hashes of a segment. It is passed to
// SQL, which makes the final decision.
type Mark struct {
	PartitionID uuid.UUID // uuid.Nil if nothing is known
	Window      int       // the dedup window that was checked, in seconds
	// Verified is an offset at or below which none of the hashes occurs, except in Suspects. It is
	// store.VerifiedNone if the cache could not check them.
	Verified int64
	// Suspects are the base offsets of the sidecar rows at or below Verified that may contain one
	// of the hashes, in ascending order. If more than MaxSuspects rows contain duplicates, only the
	// newest are listed. That is safe, because the older rows leave the window first.
	Suspects []int64
}

func unverified() Mark { return Mark{Verified: store.VerifiedNone} }

// Store is the part of the store that the cache reads from.
type Store interface {
	DedupStates(ctx context.Context, queries []store.DedupQuery, slack, maxOffsets int) ([]*store.DedupState, error)
	SidecarPage(ctx context.Context, partition uuid.UUID, after int64, maxOffsets int) (store.Sidecar, error)
	SidecarRows(ctx context.Context, partition uuid.UUID, bases []int64) (store.Sidecar, error)
}

// Config holds the limits of a Cache.
type Config struct {
	Bytes   int64         // memory limit
	Wait    time.Duration // default WaitDefault
	Readers int           // default ReadersDefault
}

// Deps holds the dependencies of a Cache.
type Deps struct {
	Store  Store
	Meter  metric.Meter
	Logger *slog.Logger
	Now    func() time.Time // default time.Now
}

// Cache holds the dedup windows of partitions. It is safe for concurrent use.
type Cache struct {
	cfg     Config
	store   Store
	log     *slog.Logger
	now     func() time.Time
	metrics *metrics
	readers chan struct{}
	// windowless records when a queue was last seen with a window of 0. The partitions of such a
	// queue need no entries.
	windowless *lru.Cache[queueKey, time.Time]
	queries    queries
	builders   builders
	budget
}

type queueKey struct {
	tenant uuid.UUID
	queue  string
}

// Bytes returns the approximate memory use of the cache.
func (c *Cache) Bytes() int64 {
	return c.used.Load()
}

// New returns an empty cache.
func New(cfg Config, deps Deps) (*Cache, error) {
	if cfg.Bytes <= 0 || cfg.Wait < 0 || cfg.Readers < 0 {
		return nil, errors.New("dedup cache: Bytes must be positive, and Wait and Readers must not be negative")
	}
	cfg.Wait, cfg.Readers = cmp.Or(cfg.Wait, WaitDefault), cmp.Or(cfg.Readers, ReadersDefault)
	c := &Cache{cfg: cfg, store: deps.Store, log: deps.Logger, now: deps.Now, readers: make(chan struct{}, cfg.Readers)}
	if c.now == nil {
		c.now = time.Now
	}
	var err error
	if c.windowless, err = lru.New[queueKey, time.Time](windowlessSize); err != nil {
		return nil, err
	}
	if err := c.init(cfg.Bytes); err != nil {
		return nil, err
	}
	c.metrics, err = newMetrics(deps.Meter, &c.budget)
	return c, err
}

// Mark checks the concatenated 16-byte hashes of one segment. It may spend up to Config.Wait on
// lock-free reads, to load a cold partition or to catch up with other writers, and it needs no
// admission slot. It never fails, because SQL checks whatever the cache could not.
func (c *Cache) Mark(ctx context.Context, partition Partition, hashes []byte) Mark {
	if len(hashes) < hashSize {
		return unverified()
	}
	q := c.queries.get(hashes)
	defer c.queries.put(q)
	now := c.now()
	if e := c.touch(partition, now); e != nil {
		if m, ok := e.tryMark(q, now); ok {
			return c.narrow(ctx, m, q)
		}
	}
	if c.isWindowless(partition, now) {
		return unverified()
	}
	return c.load(ctx, partition, q, now)
}

// TryMark is like Mark, but returns false instead of reading from the database.
func (c *Cache) TryMark(partition Partition, hashes []byte) (m Mark, ok bool) {
	if len(hashes) < hashSize {
		return unverified(), true
	}
	q := c.queries.get(hashes)
	defer c.queries.put(q)
	now := c.now()
	if e := c.touch(partition, now); e != nil {
		if m, ok = e.tryMark(q, now); ok {
			return c.listSuspects(m, q)
		}
	}
	return unverified(), c.isWindowless(partition, now)
}

// isWindowless reports whether the partition's queue was recently seen without a dedup window.
func (c *Cache) isWindowless(partition Partition, now time.Time) bool {
	seen, ok := c.windowless.Get(queueKey{partition.Tenant, partition.Queue})
	return ok && now.Sub(seen) < stateTTL
}

// listSuspects adds the rows of q to m. It returns false if there are too many.
func (c *Cache) listSuspects(m Mark, q *query) (Mark, bool) {
	if q.overflow() {
		return m, false
	}
	q.sortRows()
	if !withinLimits(q.rows) {
		return m, false
	}
	for _, r := range q.rows {
		m.Suspects = append(m.Suspects, r.base)
	}
	c.metrics.suspects.Add(context.Background(), int64(len(m.Suspects)))
	return m, true
}

// Wrote records a segment that this broker has committed, with its base offset and hashes as
// stored. It ignores partitions that are not cached.
func (c *Cache) Wrote(partition Partition, id uuid.UUID, base int64, createdAt time.Time, hashes []byte) {
	if len(hashes) < hashSize {
		return
	}
	if e := c.find(partition); e != nil {
		grown := e.wrote(&c.builders, id, base, createdAt.UnixMicro(), hashes)
		c.charge(e, grown)
	}
}

// QueueChanged calls ForgetQueue. It implements announce.QueueCache.
func (c *Cache) QueueChanged(tenant uuid.UUID, queue string, _ bool) { c.ForgetQueue(tenant, queue) }

// ForgetQueue drops the partitions and the cached window of a queue that was deleted or configured.
func (c *Cache) ForgetQueue(tenant uuid.UUID, queue string) {
	c.windowless.Remove(queueKey{tenant, queue})
	for _, partition := range c.known(func(l Partition) bool { return l.Tenant == tenant && l.Queue == queue }) {
		c.remove(partition)
	}
}

// Reset drops all partitions, as after a failover that may have assigned their offsets again.
func (c *Cache) Reset() {
	c.windowless.Purge()
	for _, partition := range c.known(func(Partition) bool { return true }) {
		c.remove(partition)
	}
}

// narrow completes m with its suspects. If there are too many to list, it first reads them and
// keeps only those that really contain a hash.
func (c *Cache) narrow(ctx context.Context, m Mark, q *query) Mark {
	if len(q.rows) == 0 {
		return m
	}
	if named, few := c.listSuspects(m, q); few {
		return named
	}
	all := !q.overflow()
	q.sortRows()
	if !c.confirm(ctx, m.PartitionID, q) {
		return unverified()
	}
	if !all && len(q.rows) == 0 {
		return unverified() // the first manyRows rows were false positives, and the rest is unchecked
	}
	for _, r := range q.rows {
		m.Suspects = append(m.Suspects, r.base)
	}
	c.metrics.suspects.Add(ctx, int64(len(m.Suspects)))
	return m
}

// withinLimits reports whether rows are few enough to be read under the partition lock.
func withinLimits(rows []row) bool {
	frames := 0
	for _, r := range rows {
		frames += r.frames
	}
	return len(rows) <= MaxSuspects && (frames <= MaxSuspectFrames || len(rows) == 1)
}
