package client

import "time"

// minLimitedBatch is the least that limitBatches leaves of a pop, so that it can still take several partitions.
const minLimitedBatch = 16

// beginWithin is how long after its pop a message that counts against a rate limit may begin. The limit spaces the
// deliveries, so messages that waited longer would begin together.
const beginWithin = 100 * time.Millisecond

// tooLate reports whether the messages of a lease that have not begun must be handed back for that reason.
func (l *lease) tooLate() bool { return l.rateLimited && time.Since(l.received) > beginWithin }

// batchLimit lowers the size of pops for a while.
type batchLimit struct {
	messages int
	until    time.Time
}

// sliceEnded reports whether a partition whose handlers began at the given time must be handed back.
// While a handler is free, no other partition waits, so it may go on. With a broker that cannot check
// leases, only the next pop notices a pause.
func (c *Consumer) sliceEnded(began time.Time) bool {
	if time.Since(began) < c.config.TimeSlice {
		return false
	}
	if len(c.handlerSlots) == cap(c.handlerSlots) && c.config.Partition == "" {
		c.allBusyAt.Store(new(time.Now()))
		return true
	}
	// Slices often end together, and the handler that the first one freed is still waiting for its pop.
	busyAt := c.allBusyAt.Load()
	return busyAt != nil && time.Since(*busyAt) < c.config.TimeSlice/2 || c.unchecked.Load()
}

// limitBatches fits the next pops to the messages that a partition has handled in its time slice.
// Otherwise each slice would fetch a full batch and hand most of it back.
func (c *Consumer) limitBatches(handled int) {
	c.limit.Store(&batchLimit{max(2*handled, minLimitedBatch), time.Now().Add(2 * c.config.TimeSlice)})
}

// nextPop returns the options of the next pop.
func (c *Consumer) nextPop() PopOptions {
	options := c.options
	if limit := c.limit.Load(); limit != nil && time.Now().Before(limit.until) {
		options.Batch = min(options.Batch, limit.messages)
	}
	if c.rateLimited.Load() { // further partitions would be handed back
		options.Partitions = max(min(options.Partitions, cap(c.handlerSlots)-len(c.handlerSlots)), 1)
	}
	return options
}
