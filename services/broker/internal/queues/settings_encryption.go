package queues

import (
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/envelope"
)

// HasKey reports whether the broker has a key to encrypt with. It is false for a nil Settings.
func (c *Settings) HasKey() bool { return c != nil && c.cfg.Key != nil }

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
