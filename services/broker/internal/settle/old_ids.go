package settle

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

// This file supplies the transaction ids of leased messages that are older than the sidecar, so
// that a lagging or replaying group can acknowledge them like any others.
//
// The database resolves every ack, but cannot decode segments. When part of a leased batch lies
// below txns_start, it changes nothing and returns that range. The caller reads the ids here and
// sends the ack again with them. The ids are cached per lease, so a batch that is acknowledged
// message by message is read only once.

const (
	// lateCacheBytes bounds the cache: it holds the ids of about 250,000 messages.
	lateCacheBytes = 4 << 20
	// lateEntryBytes is the overhead of a cache entry, excluding its strings and hashes.
	lateEntryBytes = 256
)

// Lease identifies a cursor and the lease id that an ack gives for it, which may be empty.
type Lease struct {
	store.CursorKey
	Worker string
}

// LateResolver reads and caches the ids of old messages. It is safe for concurrent use. On a nil
// LateResolver, Known returns nil, and the database then never requests ids.
type LateResolver struct {
	store  dbcall.SegmentStore
	reader *segment.Reader

	mu sync.Mutex // protects cache and size
	// The id at an offset never changes, so an entry that outlives its lease is harmless.
	cache *simplelru.LRU[Lease, *store.OldIDs]
	size  int
}

// NewLateResolver returns a LateResolver with an empty cache.
func NewLateResolver(s dbcall.SegmentStore, reader *segment.Reader) *LateResolver {
	r := &LateResolver{store: s, reader: reader}
	// NewLRU fails only for a size below 1.
	r.cache, _ = simplelru.NewLRU(math.MaxInt, func(l Lease, ids *store.OldIDs) { r.size -= cost(l, ids) })
	return r
}

func cost(l Lease, ids *store.OldIDs) int {
	return lateEntryBytes + len(l.Group) + len(l.Worker) + cap(ids.Hashes)
}

// Known returns the ids to send with the first attempt of an ack. The caller must not
// change them.
func (r *LateResolver) Known(l Lease) *store.OldIDs {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if ids, ok := r.cache.Get(l); ok {
		return ids
	}
	return &store.OldIDs{}
}

// Forget drops the ids of a lease that has ended.
func (r *LateResolver) Forget(l Lease) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cache.Remove(l)
}

// Reset drops the ids of all leases.
func (r *LateResolver) Reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cache.Purge()
}

// PurgedIDs names the offsets of a lease whose ids the database requested.
type PurgedIDs struct {
	Lease   Lease
	Offsets store.OffsetRange
}

// Read reads and caches ids, and calls use once for each element of wanted. It retries until the
// deadline.
func (r *LateResolver) Read(ctx context.Context, deadline time.Time, wanted []PurgedIDs, use func(i int, ids *store.OldIDs, err error)) {
	if len(wanted) == 0 {
		return
	}
	spans := make([]store.PartitionSpan, len(wanted))
	for i, w := range wanted {
		spans[i] = store.PartitionSpan{PartitionID: w.Lease.PartitionID, OffsetRange: w.Offsets}
	}
	dbcall.ReadSegments(ctx, deadline, r.store, spans, func(i int, segments []store.Segment, err error) {
		ids := &store.OldIDs{OffsetRange: wanted[i].Offsets}
		if err == nil {
			ids.Hashes, err = r.hashes(segments, ids.OffsetRange)
		}
		if err == nil {
			r.remember(wanted[i].Lease, ids)
		}
		use(i, ids, err)
	})
}

// hashes returns the id hashes of the longest suffix of span whose segments are still stored.
func (r *LateResolver) hashes(segments []store.Segment, span store.OffsetRange) ([]byte, error) {
	byEnd := make(map[int64]store.Segment, len(segments))
	for _, s := range segments {
		byEnd[min(s.End+1, span.To)] = s
	}
	hashes := make([]byte, (span.To-span.From)*segment.HashSize)
	to := span.To
	for s, ok := byEnd[to]; ok && to > span.From; s, ok = byEnd[to] {
		from := max(span.From, s.Base)
		err := r.reader.Unpack(s.Blob, int(from-s.Base), int(to-from), func(i int, f segment.Frame) error {
			h := segment.Hash(f.TransactionID)
			copy(hashes[(s.Base+int64(i)-span.From)*segment.HashSize:], h[:])
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("read the ids at offset %d: %w", from, err)
		}
		to = from
	}
	return hashes[(to-span.From)*segment.HashSize:], nil
}

func (r *LateResolver) remember(l Lease, ids *store.OldIDs) {
	// The strings may point into the request body, which the cache must not retain.
	l.Group, l.Worker = strings.Clone(l.Group), strings.Clone(l.Worker)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cache.Remove(l)
	r.cache.Add(l, ids)
	for r.size += cost(l, ids); r.size > lateCacheBytes; {
		r.cache.RemoveOldest()
	}
}
