package client

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// minEmptyPop is the least time between empty pops. A broker in pop maintenance responds at once.
const minEmptyPop = 250 * time.Millisecond

// poll pops until the consumer stops. While there are no messages or no broker, only the first
// poller goes on, and the others rest.
func (c *Consumer) poll(run contexts, first bool) {
	found, failures := false, 0
	for {
		if !first && !found {
			select {
			case <-c.busy:
			case <-c.stopping.Done():
			}
		}
		if !c.awaitCapacity() || run.handlers.Err() != nil {
			return
		}
		sent := time.Now()
		batch, err := c.client.Pop(run.pops, c.nextPop())
		found = err == nil && len(batch.Messages) > 0
		switch {
		case err == nil:
			failures = 0
			c.accept(run, batch, sent)
			if !found {
				sleep(c.stopping, min(minEmptyPop, c.options.Wait)-time.Since(sent))
			}
		case run.pops.Err() != nil:
			return
		case !Temporary(err):
			c.fail(fmt.Errorf("pop: %w", err))
		default:
			failures++
			c.log.WarnContext(run.pops, "queen: a pop failed and will be repeated", "error", err)
			sleep(c.stopping, backoff(failures, err))
		}
	}
}

// awaitCapacity waits until a handler and an ack request are free, and reports whether the consumer
// is still running. Channels serve waiters in order, so this also waits for the work that is queued.
// It keeps neither slot, because a pop can wait for long.
func (c *Consumer) awaitCapacity() bool {
	for _, slots := range []chan struct{}{c.handlerSlots, c.ackSlots} {
		select {
		case slots <- struct{}{}:
			<-slots
		case <-c.stopping.Done():
		}
	}
	return c.stopping.Err() == nil
}

// accept starts the work on the response to a pop, and returns when its partitions have handlers.
func (c *Consumer) accept(run contexts, batch *Batch, sent time.Time) {
	for _, d := range batch.Damaged {
		c.log.ErrorContext(run.pops, "queen: a partition cannot be read", "partition", d.Partition, "offset", d.Offset, "code", d.Code)
	}
	c.checkConflation(run.pops, batch)
	if len(batch.Messages) == 0 {
		return
	}
	c.rateLimited.Store(batch.RateLimited)
	select {
	case c.busy <- struct{}{}:
	default:
	}
	// The response may have been delayed, but the broker granted the lease before its wait ended.
	granted := sent.Add(min(time.Since(sent), c.options.Wait))
	l := c.newLease(run.handlers, run.writes, batch, granted.Add(c.options.Lease))
	c.writing.Go(func() { c.keep(run.writes, l) })
	for _, p := range c.register(l.claims) {
		slot := c.acquireHandler(p)
		c.handling.Go(func() { c.serve(p, slot) })
	}
}

// checkConflation compares the broker's echo with what the consumer asked for. If it stops the
// consumer, the batch is handed back.
func (c *Consumer) checkConflation(ctx context.Context, batch *Batch) {
	switch {
	case !c.options.Conflation || batch.Conflation || batch.Paused:
	case batch.ConflationConflict:
		c.conflictLogged.Do(func() {
			c.log.WarnContext(ctx, "queen: the group was created without conflation and gets every message; to change that, delete it from this queue, which also resets its position")
		})
	case c.options.Queue != "" || len(batch.Messages) > 0: // Labels that match no queue have no echo.
		c.fail(ErrConflation)
	}
}

// register records the claims, and returns those that can begin. The others begin by themselves,
// when the handler that still runs on their partition under an earlier lease has returned.
func (c *Consumer) register(claims []*claim) (ready []*claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range claims {
		earlier := c.claims[p.partitionID]
		c.claims[p.partitionID] = append(earlier, p)
		if len(earlier) == 0 {
			ready = append(ready, p)
			continue
		}
		previous := earlier[len(earlier)-1]
		previous.lose()
		c.handling.Go(func() {
			<-previous.done
			c.serve(p, c.acquireHandler(p))
		})
	}
	return ready
}

// acquireHandler waits for a handler slot. It returns false without one if the claim cannot begin.
func (c *Consumer) acquireHandler(p *claim) bool {
	select {
	case c.handlerSlots <- struct{}{}:
		p.late = p.lease.tooLate() && !p.messages[0].Suspect // a suspect has to wait for the others anyway
		return true
	case <-c.stopping.Done():
	case <-p.ctx.Done():
	}
	return false
}

// serve handles a claim and has its acks written. slot says whether it holds a handler slot.
func (c *Consumer) serve(p *claim, slot bool) {
	var acks []Ack
	// Both ends are deferred so that a handler that calls runtime.Goexit does not block the consumer.
	defer func() {
		c.finish(p, acks)
		if slot {
			<-c.handlerSlots
		}
	}()
	if release := c.isolate(p); release != nil {
		// A crash counts against the suspect until its lease has ended or its ack is written.
		keepIsolated := context.AfterFunc(p.ctx, release)
		defer func() {
			keepIsolated()
			p.lease.written = release
		}()
	}
	acks = c.process(p)
}

// finish forgets a claim and passes its acks to the lease.
func (c *Consumer) finish(p *claim, acks []Ack) {
	p.cancel(nil)
	c.mu.Lock()
	c.claims[p.partitionID] = slices.DeleteFunc(c.claims[p.partitionID], func(other *claim) bool { return other == p })
	if len(c.claims[p.partitionID]) == 0 {
		delete(c.claims, p.partitionID)
	}
	c.mu.Unlock()
	close(p.done)
	p.lease.results <- acks
}
