package watch

import (
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/store"
)

// maxReadings bounds a horizonClock at a day of polls. While it is full, a horizon that moves is
// reported as younger than it is.
const maxReadings = int(24 * time.Hour / Every)

// horizonClock measures in time how far replication slots and standbys hold vacuum back. PostgreSQL
// tells that only in transactions, so the clock remembers when it saw which transaction id.
type horizonClock struct{ readings []reading }

// reading says that all transactions below next had begun at a time.
type reading struct {
	next int64
	at   time.Time
}

// age records a poll, and returns the least time since the oldest transaction that is still held began.
func (c *horizonClock) age(h *store.DatabaseHealth, now time.Time) time.Duration {
	oldest := h.NextTransaction
	for _, transactions := range h.Horizons {
		oldest = min(oldest, h.NextTransaction-transactions)
	}
	// Ids above the next one were those of another database.
	c.readings = slices.DeleteFunc(c.readings, func(r reading) bool { return r.next <= oldest || r.next > h.NextTransaction })
	if len(c.readings) < maxReadings {
		c.readings = append(c.readings, reading{h.NextTransaction, now})
	}
	return now.Sub(c.readings[0].at)
}
