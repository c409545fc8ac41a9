package client

import "time"

// minLimitedBatch is the least that limitBatches leaves of a pop, so that it can still take several partitions.
const minLimitedBatch = 16

// beginWithin is how long after its pop a message that counts against a rate limit may begin. The limit spaces the
// deliveries, so messages that waited longer would begin together.
const beginWithin = 100 * time.Millisecond

const (
	// maxClaimWait is how long a claim waits for a handler before it is handed back, for a consumer that has one.
	maxClaimWait = time.Second
	// quickClaim is the longest that claims may take if those that wait behind them are to begin in time.
	quickClaim = maxClaimWait / 4
)

func (c *Consumer) beginProbation() { c.probation.Store(int64(cap(c.handlerSlots))) }

// noteDuration ends a probation after as many quick claims in a row as there are handlers.
func (c *Consumer) noteDuration(d time.Duration) {
	if c.probation.Load() > 0 && c.probation.Add(-1) >= 0 && d > quickClaim {
		c.beginProbation()
	}
}

// freeHandlers returns how many more handlers could begin now.
func (c *Consumer) freeHandlers() int {
	free := cap(c.handlerSlots) - len(c.handlerSlots)
	if c.share != nil {
		return min(free, c.share.available())
	}
	return free
}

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
	if c.freeHandlers() == 0 && c.config.Partition == "" {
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
	cautious := c.rateLimited.Load() || c.probation.Load() > 0
	if c.ranges.seen.Load() {
		options.UnorderedBatch = c.ranges.size(options.Batch, c.batches, c.rateLimited.Load())
		// The broker makes the claims of one partition one after the other, so many handlers need large pops.
		if c.config.Partitions == 0 && cautious {
			options.Partitions = c.config.Concurrency
		} else if c.config.Partitions == 0 {
			options.Partitions = max(min(c.config.Concurrency, DefaultConsumerPartitions), c.config.Concurrency/maxPollers)
		}
	}
	if cautious { // further partitions would be handed back
		options.Partitions = max(min(options.Partitions, c.freeHandlers()), 1)
	}
	if c.contact.problem() != "" { // The consumer is unhealthy until this pop returns.
		options.Wait = min(options.Wait, DefaultConsumerWait)
	}
	return options
}
