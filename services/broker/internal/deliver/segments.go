package deliver

import (
	"context"
	"math"
	"strings"
	"sync"

	"github.com/google/uuid"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// keptFrames is the smallest segment worth caching. A smaller one is faster to decode than to
	// look up.
	keptFrames = 32
	// keptPops is how many pops of the current size the cached frames should serve, and leastKept
	// is the minimum in bytes. Rereading a large segment takes milliseconds, which a few hundred
	// single-message pops should share.
	keptPops  = 8
	leastKept = 256 << 10
	// One partition may use at most 1/keptShare of the cache.
	keptShare = 4
	// entryBytes is the approximate size of an entry without its frames and names.
	entryBytes = 400
)

// segments caches the next frames for each group that reads a large segment in small batches, so
// that its next pops neither fetch nor decode the segment again. Stored segments never change. A
// nil cache holds nothing.
type segments struct {
	mu      sync.Mutex // protects entries and bytes
	entries *simplelru.LRU[position, cachedFrames]
	bytes   int64
	limit   int64
}

// position identifies a group's position in a partition.
type position struct {
	tenant                  uuid.UUID
	queue, partition, group string
}

// cachedFrames holds the decoded frames of one segment, from index next on.
type cachedFrames struct {
	position position
	key      store.KnownSegment
	count    int // frames in the segment
	next     int
	frames   *segment.Decoded
}

func (a *cachedFrames) cost() int64 {
	return int64(a.frames.Size()+len(a.position.queue)+len(a.position.partition)+len(a.position.group)) + entryBytes
}

// newSegments returns nil, which remembers nothing, for a limit of 0 bytes.
func newSegments(limit int64) *segments {
	if limit == 0 {
		return nil
	}
	s := &segments{limit: limit}
	// The cache is limited in bytes, not in entries. NewLRU fails only for a size below 1.
	s.entries, _ = simplelru.NewLRU(math.MaxInt, func(_ position, a cachedFrames) { s.bytes -= a.cost() })
	return s
}

// CachedBytes estimates the memory of the partly delivered segments.
func (s *Service) CachedBytes() int64 {
	if s.segments == nil {
		return 0
	}
	s.segments.mu.Lock()
	defer s.segments.mu.Unlock()
	return s.segments.bytes
}

// at returns the frames that a group reads next, if enough are cached for a pop of budget messages.
func (s *segments) at(p position, budget int) (cachedFrames, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, ok := s.entries.Get(p)
	return a, ok && a.frames.Holds(a.next, min(budget, a.count-a.next))
}

// put replaces the cached frames of a group's partition.
func (s *segments) put(a cachedFrames) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries.Remove(a.position)
	if a.next >= a.count {
		return // the segment has been read to its end
	}
	s.entries.Add(a.position, a)
	s.bytes += a.cost()
	for s.bytes > s.limit {
		s.entries.RemoveOldest()
	}
}

func (s *segments) drop(p position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries.Remove(p)
}

func (s *segments) reset() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries.Purge()
}

// known lists the cached segments of the partitions, which the database need not send.
func (p *popState) known(partitions ...string) (known []store.KnownSegment) {
	p.held = p.held[:0]
	if p.segments == nil {
		return nil
	}
	at := position{p.req.Tenant, p.req.Queue, "", p.req.Query.Group}
	for _, at.partition = range partitions {
		if a, ok := p.segments.at(at, p.budget()); ok {
			p.held = append(p.held, a)
			known = append(known, a.key)
		}
	}
	return known
}

// unpack decodes a claimed slice of a segment, from the cache if possible.
func (p *popState) unpack(ctx context.Context, r *decoding, c *store.Popped, s *store.PoppedSegment) error {
	frames, err := p.cached(ctx, c, s)
	switch {
	case err != nil:
		return err
	case frames != nil:
		return frames.Unpack(s.Start, s.Take, r.write)
	}
	return p.Reader.Unpack(s.Blob, s.Start, s.Take, r.write)
}

// cached returns decoded frames that contain a claimed slice, and keeps the following ones for the next pop.
// It returns nil if the segment is not worth caching, and s then has its blob.
func (p *popState) cached(ctx context.Context, c *store.Popped, s *store.PoppedSegment) (frames *segment.Decoded, err error) {
	key := store.KnownSegment{PartitionID: c.Log(), Base: s.Base, CreatedAt: s.CreatedAt}
	if s.Blob == nil {
		if a := p.decoded(key, s); a != nil {
			next := *a
			next.next = s.Start + s.Take
			p.segments.put(next)
			return a.frames, nil
		}
		if err := p.fetch(ctx, c, s); err != nil {
			return nil, err
		}
	}
	if n := p.worthKeeping(s); n > 0 {
		if frames, err = p.Reader.Decode(s.Blob, s.Start, n); err == nil && frames.Holds(s.Start, s.Take) {
			p.keep(c, cachedFrames{key: key, count: s.Count, next: s.Start + s.Take, frames: frames})
			return frames, nil
		}
	}
	return nil, err
}

// decoded returns the cached frames that contain a claimed slice, or nil.
func (p *popState) decoded(key store.KnownSegment, s *store.PoppedSegment) *cachedFrames {
	for i := range p.held {
		if a := &p.held[i]; a.key == key && a.frames.Holds(s.Start, s.Take) {
			return a
		}
	}
	return nil
}

// worthKeeping returns how many bytes of a segment to cache, starting at the claimed slice.
func (p *popState) worthKeeping(s *store.PoppedSegment) int {
	left := s.Count - s.Start - s.Take
	if p.segments == nil || p.req.Route == Discover || left <= 0 {
		return 0
	}
	if s.Count < keptFrames {
		return 0
	}
	size, known, err := segment.DecodedSize(s.Blob)
	if err != nil || !known || size > math.MaxInt32 {
		return 0
	}
	limit := int(p.segments.limit / keptShare)
	taken := int(size) / s.Count * s.Take
	if taken*2 > limit {
		return 0
	}
	return min(max(taken*keptPops, leastKept), limit)
}

// keep caches the frames that the group reads next.
func (p *popState) keep(c *store.Popped, a cachedFrames) {
	a.position.tenant = p.req.Tenant
	a.position.queue, a.position.partition, a.position.group = p.own(c.Partition)
	p.segments.put(a)
}

// own copies the names that must outlive the request.
func (p *popState) own(name string) (queue, partition, group string) {
	return strings.Clone(p.req.Queue), name, strings.Clone(p.req.Query.Group)
}

// fetch reads a segment that the database left out although the cached frames do not cover the
// claim. That happens when a redelivered batch starts before them.
func (p *popState) fetch(ctx context.Context, c *store.Popped, s *store.PoppedSegment) error {
	p.segments.drop(position{p.req.Tenant, p.req.Queue, c.Partition, p.req.Query.Group})
	stored, found, err := p.Store.SegmentAt(ctx, c.Log(), s.Base)
	if err != nil {
		return err
	}
	if !found || stored.Base != s.Base || stored.CreatedAt.UTC().Format(createdAt) != s.CreatedAt {
		return ErrNotStored
	}
	s.Blob = stored.Blob
	return nil
}

// createdAt is the format of timestamps in responses.
const createdAt = "2006-01-02T15:04:05.000000Z"
