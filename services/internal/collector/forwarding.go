package collector

import (
	"time"

	"github.com/queenmq/queen/services/internal/store"
)

// ForwardingTotals count a broker's pushes, claims and acks since it started. The fields mean the same as
// those of [store.ForwardingRates].
type ForwardingTotals struct{ Forwarded, Local, Received int64 }

// sampleForwarding returns the rates since the previous sample, or nil if there are none.
func (c *Collector) sampleForwarding(interval time.Duration) *store.ForwardingRates {
	if c.Forwarding == nil || interval <= 0 {
		return nil
	}
	before, now := c.lastTotals, c.Forwarding()
	c.lastTotals = now
	return &store.ForwardingRates{
		Forwarded: float64(now.Forwarded-before.Forwarded) / interval.Seconds(),
		Local:     float64(now.Local-before.Local) / interval.Seconds(),
		Received:  float64(now.Received-before.Received) / interval.Seconds(),
	}
}
