package dbcall

import (
	"context"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
)

// A Cache reuses a result for reuseFactor times as long as it took to read. A small installation thus gets
// nearly live statistics, and a large one is not read again for each viewer.
const reuseFactor = 20

// Cache shares expensive reads among requests. It is safe for concurrent use.
type Cache[K comparable, V any] struct {
	entries  *lru.Cache[K, *cacheEntry[V]]
	reuseMax time.Duration
}

type cacheEntry[V any] struct {
	// lock protects last, and is held during a read. It is a channel so that a waiter can give up.
	lock chan struct{}
	last Cached[V]
}

// Cached is the outcome of one read. Its Value must not be modified, because requests share it.
type Cached[V any] struct {
	Value        V
	Err          error
	Began, Ended time.Time
	// Reuse is how long a result of this cost should be used.
	Reuse time.Duration
}

// NewCache returns a Cache of size results, whose Reuse is at most reuseMax.
func NewCache[K comparable, V any](size int, reuseMax time.Duration) *Cache[K, V] {
	entries, _ := lru.New[K, *cacheEntry[V]](size) // it fails only for a size below 1
	return &Cache[K, V]{entries, reuseMax}
}

// Get returns the last outcome if it is usable, even a failure, and otherwise calls read. Only one read of
// a key runs at a time.
func (c *Cache[K, V]) Get(ctx context.Context, key K, usable func(Cached[V]) bool, read func() (V, error)) Cached[V] {
	e := c.entry(key)
	select {
	case e.lock <- struct{}{}:
		defer func() { <-e.lock }()
	case <-ctx.Done():
		return Cached[V]{Err: ctx.Err()}
	}
	if usable(e.last) {
		return e.last
	}
	r := Cached[V]{Began: time.Now()}
	r.Value, r.Err = read()
	if r.Err != nil && ctx.Err() != nil {
		return Cached[V]{Err: ctx.Err()} // not stored, because the end of one request must not fail the others
	}
	r.Ended = time.Now()
	r.Reuse = min(reuseFactor*r.Ended.Sub(r.Began), c.reuseMax)
	e.last = r
	return r
}

// Reset drops all results.
func (c *Cache[K, V]) Reset() { c.entries.Purge() }

func (c *Cache[K, V]) entry(key K) *cacheEntry[V] {
	if e, ok := c.entries.Get(key); ok {
		return e
	}
	e := &cacheEntry[V]{lock: make(chan struct{}, 1)}
	if other, ok, _ := c.entries.PeekOrAdd(key, e); ok {
		return other
	}
	return e
}
