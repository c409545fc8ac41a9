package settle

import (
	"math"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// shard is an LRU cache with a byte limit and an expiry time per item.
type shard[K comparable, V any] struct {
	mu    sync.Mutex // protects the fields below; never held with another lock
	items *simplelru.LRU[K, item[V]]
	bytes int64 // total size of the items
	limit int64
	swept time.Time
}

type item[V any] struct {
	value   V
	bytes   int64
	expires time.Time
}

func newShard[K comparable, V any](limit int64, now time.Time) *shard[K, V] {
	m := &shard[K, V]{limit: limit, swept: now}
	// The limit is on bytes, not on the number of items. NewLRU fails only for a size below 1.
	m.items, _ = simplelru.NewLRU(math.MaxInt, func(_ K, it item[V]) { m.bytes -= it.bytes })
	return m
}

func (m *shard[K, V]) put(k K, v V, bytes int64, now, expires time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.set(k, item[V]{v, bytes, expires}, now)
}

// set stores an item and evicts others as needed. The caller holds m.mu.
func (m *shard[K, V]) set(k K, it item[V], now time.Time) {
	m.items.Remove(k) // Add does not call the eviction callback for a replaced item
	m.items.Add(k, it)
	m.bytes += it.bytes
	if now.Sub(m.swept) >= sweepEvery {
		m.sweep(now)
	}
	for m.bytes > m.limit {
		if _, _, ok := m.items.RemoveOldest(); !ok {
			return
		}
	}
}

func (m *shard[K, V]) sweep(now time.Time) {
	m.swept = now
	for _, k := range m.items.Keys() {
		if it, ok := m.items.Peek(k); ok && !now.Before(it.expires) {
			m.items.Remove(k)
		}
	}
}

func (m *shard[K, V]) get(k K, now time.Time) (it item[V], ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	it, ok = m.items.Get(k)
	return it, ok && now.Before(it.expires)
}

// restore stores an item unless the key is already present.
func (m *shard[K, V]) restore(k K, it item[V], now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.items.Contains(k) {
		m.set(k, it, now)
	}
}

// view calls read on an unexpired item while holding the lock.
func (m *shard[K, V]) view(k K, now time.Time, read func(V)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if it, ok := m.items.Get(k); ok && now.Before(it.expires) {
		read(it.value)
	}
}

// take removes an item if match returns true for it.
func (m *shard[K, V]) take(k K, match func(V) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	it, ok := m.items.Peek(k)
	return ok && match(it.value) && m.items.Remove(k)
}

func (m *shard[K, V]) drop(k K) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.items.Remove(k)
}

// change replaces an item, if it is present, with the result of edit, or removes it unless keep is
// true. The item keeps its size and its expiry.
func (m *shard[K, V]) change(k K, edit func(V) (v V, keep bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	it, keep := m.items.Peek(k)
	if !keep {
		return
	}
	if it.value, keep = edit(it.value); keep {
		m.items.Add(k, it)
	} else {
		m.items.Remove(k)
	}
}

// size returns the total size of the items in bytes.
func (m *shard[K, V]) size() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bytes
}

func (m *shard[K, V]) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.items.Purge()
}
