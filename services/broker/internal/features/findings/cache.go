package findings

import (
	"context"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"
)

const (
	// A result is reused for reuseFactor times as long as it took to read, and at most for reuseMax. A
	// small installation thus gets nearly live findings, and a large one is not read for each viewer.
	reuseFactor = 20
	reuseMax    = 30 * time.Second
	// cacheEntries is the number of results that are kept. A tenant has about ten.
	cacheEntries = 1024
)

// cache shares database reads among reports. It is safe for concurrent use.
type cache struct {
	entries *lru.Cache[cacheKey, *cacheEntry]
}

type cacheKey struct {
	tenant uuid.UUID
	name   string
}

type cacheEntry struct {
	// lock protects last, and is held during a read. It is a channel so that a waiter can give up.
	lock chan struct{}
	last result
}

// result is the outcome of one read. Its value is never modified, because reports share it.
type result struct {
	value          any
	err            error
	began, expires time.Time
}

func newCache() *cache {
	entries, _ := lru.New[cacheKey, *cacheEntry](cacheEntries) // it fails only for a size below 1
	return &cache{entries}
}

// get returns the last result if it is usable, and otherwise calls load. Only one load of a key runs
// at a time.
func (c *cache) get(ctx context.Context, key cacheKey, usable func(result) bool, load func() (any, error)) result {
	e := c.entry(key)
	select {
	case e.lock <- struct{}{}:
		defer func() { <-e.lock }()
	case <-ctx.Done():
		return result{err: ctx.Err()}
	}
	if usable(e.last) {
		return e.last
	}
	r := result{began: time.Now()}
	r.value, r.err = load()
	if r.err != nil && ctx.Err() != nil {
		return result{err: ctx.Err()} // not stored, because the end of one request must not fail the others
	}
	// A failure is reused too, so that a read that times out leaves the next report time for the others.
	r.expires = time.Now().Add(min(reuseFactor*time.Since(r.began), reuseMax))
	e.last = r
	return r
}

func (c *cache) entry(key cacheKey) *cacheEntry {
	if e, ok := c.entries.Get(key); ok {
		return e
	}
	e := &cacheEntry{lock: make(chan struct{}, 1)}
	if other, ok, _ := c.entries.PeekOrAdd(key, e); ok {
		return other
	}
	return e
}
