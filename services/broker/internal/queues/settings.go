package queues

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/queenmq/queen/services/internal/envelope"
)

const (
	// SettingsAgeDefault is the default of SettingsConfig.MaxAge.
	SettingsAgeDefault = 30 * time.Second
	// MaxQueues bounds the entries; the least recently used one is dropped.
	MaxQueues = 16384
)

// SettingsStore reads the options of a queue, and reports false for a queue that does not exist.
type SettingsStore interface {
	QueueSettings(ctx context.Context, tenant uuid.UUID, queue string) (Stored, bool, error)
}

// SettingsConfig configures the cache of queue options. Zero values take the defaults.
type SettingsConfig struct {
	MaxAge time.Duration // at most SettingsAgeDefault
	Now    func() time.Time
	Key    *envelope.Key // the key for queues with encryptionEnabled; nil if the broker has none
}

// Options is the options of a queue at one time. If the queue did not exist, they are its tenant's defaults, or else zero.
type Options struct {
	Stored
	Exists  bool
	ReadAt  time.Time
	Expires time.Time
}

type key struct {
	tenant uuid.UUID
	queue  string
}

type entry struct {
	Options
	refreshAt time.Time // when Last next asks a caller to refresh it
}

// Settings is safe for concurrent use.
type Settings struct {
	cfg   SettingsConfig
	store SettingsStore

	mu      sync.Mutex // protects entries and their contents
	entries *simplelru.LRU[key, *entry]
}

// NewSettings returns an empty Settings.
func NewSettings(cfg SettingsConfig, s SettingsStore) *Settings {
	cfg.MaxAge = min(cmp.Or(cfg.MaxAge, SettingsAgeDefault), SettingsAgeDefault)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	entries, _ := simplelru.NewLRU[key, *entry](MaxQueues, nil) // fails only for a size below 1
	return &Settings{cfg: cfg, store: s, entries: entries}
}

// entry finds or creates the entry of a queue. The caller holds c.mu.
func (c *Settings) entry(tenant uuid.UUID, queue string) *entry {
	e, ok := c.entries.Get(key{tenant, queue})
	if !ok {
		e = &entry{}
		c.entries.Add(key{tenant, strings.Clone(queue)}, e)
	}
	return e
}

// Get returns the cached options, or reads them if they are missing or have expired.
func (c *Settings) Get(ctx context.Context, tenant uuid.UUID, queue string) (Options, error) {
	c.mu.Lock()
	q := c.entry(tenant, queue).Options
	c.mu.Unlock()
	if c.cfg.Now().Before(q.Expires) {
		return q, nil
	}
	return c.Read(ctx, tenant, queue)
}

// Last returns the cached options however old they are, without waiting. refresh is true for
// one caller per MaxAge, which should then call Read.
func (c *Settings) Last(tenant uuid.UUID, queue string) (q Options, refresh bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, now := c.entry(tenant, queue), c.cfg.Now()
	if refresh = !now.Before(e.refreshAt); refresh {
		e.refreshAt = now.Add(c.cfg.MaxAge)
	}
	return e.Options, refresh
}

// Read reads the options from the database and caches them.
func (c *Settings) Read(ctx context.Context, tenant uuid.UUID, queue string) (Options, error) {
	// The entry is taken before the read. If the queue changes meanwhile the entry is dropped,
	// and the outdated result with it.
	c.mu.Lock()
	e := c.entry(tenant, queue)
	c.mu.Unlock()
	now := c.cfg.Now()
	options, exists, err := c.store.QueueSettings(ctx, tenant, queue)
	if err != nil {
		return Options{}, fmt.Errorf("read queue settings: %w", err)
	}
	q := Options{Stored: options, Exists: exists, ReadAt: now, Expires: now.Add(c.cfg.MaxAge)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !now.Before(e.ReadAt) {
		e.Options, e.refreshAt = q, q.Expires
	}
	return q, nil
}

// QueueChanged drops the entry of a queue that was configured or deleted.
func (c *Settings) QueueChanged(tenant uuid.UUID, queue string, _ bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries.Remove(key{tenant, queue})
}

// Reset drops all entries.
func (c *Settings) Reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries.Purge()
}

// Deduplicates reports whether a queue has a dedup window. A queue that does not exist yet will have
// the default one, and a nil Settings assumes it too.
//
// It always reads the database. SQL does not compare the messages of one segment, so a stale value
// would drop messages or store duplicates after the window was changed on another broker.
func (c *Settings) Deduplicates(ctx context.Context, tenant uuid.UUID, queue string) (bool, error) {
	if c == nil {
		return true, nil
	}
	q, err := c.Read(ctx, tenant, queue)
	return !q.Exists || q.DedupWindow > 0, err
}

// HasKey reports whether the broker has a key to encrypt with. It is false for a nil Settings.
func (c *Settings) HasKey() bool { return c != nil && c.cfg.Key != nil }

// OwnKey returns the broker's key, for a write that must be encrypted whatever its queue's options are. It may be nil.
func (c *Settings) OwnKey() *envelope.Key {
	if c == nil {
		return nil
	}
	return c.cfg.Key
}

// PartitionEncrypts reports whether the broker knows that a partition's queue encrypts. As with Key, a wrong false is safe.
func (c *Settings) PartitionEncrypts(ctx context.Context, partitions *Partitions, id uuid.UUID) bool {
	if !c.HasKey() {
		return false
	}
	p, known := partitions.Get(id)
	return known && c.Key(ctx, p.Tenant, p.Queue, false) != nil
}

// Key returns the key that payloads for a queue are encrypted with, or nil if they are stored in the
// clear.
//
// A wrong nil is safe, because SQL rejects the write (invariant encryption-in-sql). The writer then
// asks again with exact set, which always reads the database. Without exact, Key therefore trusts
// an expired entry of a queue that does not encrypt, and ignores a failed read. It reads a queue's
// options for the first time only while the cache has room, so that a broker with more queues than
// that does not add a query to each write.
func (c *Settings) Key(ctx context.Context, tenant uuid.UUID, queue string, exact bool) *envelope.Key {
	if !c.HasKey() {
		return nil
	}
	var q Options
	c.mu.Lock()
	if e, ok := c.entries.Get(key{tenant, queue}); ok {
		q = e.Options
	}
	room := c.entries.Len() < MaxQueues
	c.mu.Unlock()
	if exact || q.ReadAt.IsZero() && room || q.EncryptionEnabled && !c.cfg.Now().Before(q.Expires) {
		if fresh, err := c.Read(ctx, tenant, queue); err == nil {
			q = fresh
		}
	}
	if !q.EncryptionEnabled {
		return nil
	}
	return c.cfg.Key
}
