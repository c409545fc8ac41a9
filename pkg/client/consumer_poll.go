package client

import (
	"context"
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
		if !first && (!found || c.pollsAlone()) {
			select {
			case <-c.busy:
			case <-c.stopping.Done():
			}
		}
		if !c.awaitCapacity() || run.handlers.Err() != nil {
			return
		}
		passPlace := c.awaitPlace(found)
		if c.stopping.Err() != nil {
			passPlace(nil)
			return
		}
		sent := time.Now()
		batch, err := c.client.Pop(run.pops, c.nextPop())
		found = err == nil && len(batch.Messages) > 0
		if !found {
			passPlace(nil)
		}
		switch {
		case err == nil:
			failures = 0
			c.contact.accepted.Store(true)
			c.accept(run, batch, sent, passPlace)
			if !found {
				sleep(c.stopping, min(minEmptyPop, c.options.Wait)-time.Since(sent))
			}
		case run.pops.Err() != nil:
			return
		default:
			failures++
			c.backOff(run.pops, "pop", failures, err)
		}
	}
}

// pollsAlone reports whether only the first poller may pop, because several would each ask for all free handlers. Under
// a limit, an unordered message that waits for one keeps another worker from running it.
func (c *Consumer) pollsAlone() bool {
	return c.probation.Load() > 0 || c.rateLimited.Load() && c.ranges.seen.Load()
}

// awaitCapacity waits until a handler and an ack request are free and no suspect runs, and
// reports whether the consumer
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
	c.gate.await(c.stopping)
	return c.stopping.Err() == nil
}

// awaitPlace waits until the worker has a place for this queue. A queue with a backlog that has had to hand claims back
// keeps it during a quick pop, because another queue could otherwise be faster every time. The returned function
// passes the place to a claim, or frees it.
func (c *Consumer) awaitPlace(backlog bool) (pass func(*claim)) {
	// Without contact, only a pop can make the consumer healthy.
	if c.share == nil || c.contact.problem() != "" || !c.share.take(c.stopping, c.stopping, nil) {
		return func(*claim) {}
	}
	if !backlog || c.probation.Load() <= 0 {
		c.share.free()
		return func(*claim) {}
	}
	timer := time.AfterFunc(quickClaim, c.share.free)
	return func(p *claim) {
		if kept := timer.Stop(); kept && p != nil {
			p.placed = true
		} else if kept {
			c.share.free()
		}
	}
}

// accept starts the work on the response to a pop, and returns when its partitions have handlers or are handed back.
func (c *Consumer) accept(run contexts, batch *Batch, sent time.Time, passPlace func(*claim)) {
	for _, d := range batch.Damaged {
		c.log.ErrorContext(run.pops, "queen: a partition cannot be read", "partition", d.Partition, "offset", d.Offset, "code", d.Code)
	}
	c.checkConflation(run.pops, batch)
	if len(batch.Messages) == 0 {
		return
	}
	c.rateLimited.Store(batch.RateLimited)
	if slices.ContainsFunc(batch.Messages, func(m *Message) bool { return bool(m.Unordered) }) {
		c.ranges.seen.Store(true)
	}
	if !c.pollsAlone() {
		select {
		case c.busy <- struct{}{}:
		default:
		}
	}
	// The response may have been delayed, but the broker granted the lease before its wait ended.
	granted := sent.Add(min(time.Since(sent), c.options.Wait))
	l := c.newLease(run.handlers, run.writes, batch, granted.Add(c.options.Lease))
	c.writing.Go(func() { c.keep(run.writes, l) })
	for _, p := range c.register(l.claims) {
		passPlace(p)
		slot := c.acquireHandler(p, l.received)
		c.handling.Go(func() { c.serve(p, slot) })
	}
	passPlace(nil)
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
		earlier := c.claims[p.key()]
		c.claims[p.key()] = append(earlier, p)
		if len(earlier) == 0 {
			ready = append(ready, p)
			continue
		}
		previous := earlier[len(earlier)-1]
		previous.lose()
		c.handling.Go(func() {
			<-previous.done
			c.serve(p, c.acquireHandler(p, time.Now()))
		})
	}
	return ready
}

// acquireHandler waits for a handler slot and a place. It returns false without the slot if the claim cannot begin.
func (c *Consumer) acquireHandler(p *claim, since time.Time) bool {
	select {
	case c.handlerSlots <- struct{}{}:
	default:
		select {
		case c.handlerSlots <- struct{}{}:
		case <-time.After(maxClaimWait - time.Since(since)):
			c.beginProbation()
			return false
		case <-c.stopping.Done():
			return false
		case <-p.ctx.Done():
			return false
		}
	}
	if !c.place(p, since) {
		<-c.handlerSlots
		return false
	}
	return true
}

// place gives the claim one of its worker's places, unless it has one. It returns false if the claim must be handed back.
func (c *Consumer) place(p *claim, since time.Time) bool {
	if c.share == nil || p.placed {
		return true
	}
	var timeout <-chan time.Time
	if !p.isolated { // It has waited for its turn, and would have to again.
		timeout = time.After(maxClaimWait - time.Since(since))
	}
	if p.placed = c.share.take(c.stopping, p.ctx, timeout); !p.placed {
		c.beginProbation()
	}
	return p.placed
}

// unplace frees the claim's place, if it has one.
func (c *Consumer) unplace(p *claim) {
	if p.placed {
		p.placed = false
		c.share.free()
	}
}

// freeSlot frees the claim's handler slot, if it has one.
func (c *Consumer) freeSlot(p *claim) {
	if p.hasSlot {
		p.hasSlot = false
		<-c.handlerSlots
	}
}

// serve handles a claim and has its acks written. slot says whether it holds a handler slot.
func (c *Consumer) serve(p *claim, slot bool) {
	defer c.unplace(p)
	if !slot {
		c.finish(p, claimResult{acks: p.handBack()})
		return
	}
	p.hasSlot = true
	defer c.freeSlot(p)
	began := time.Now()
	p.late = p.lease.tooLate() && !p.messages[0].Suspect // a suspect has to wait for the others anyway
	var result claimResult
	if release := c.isolate(p); release != nil {
		// A crash counts against the suspect until its lease has ended or its ack is written.
		keepIsolated := context.AfterFunc(p.ctx, release)
		result = claimResult{acks: c.process(p), written: release}
		keepIsolated()
	} else if result.acks = c.process(p); p.redelivered() && p.completed > p.written {
		result.written = c.crashes.expectAck()
	}
	c.noteDuration(time.Since(began))
	c.noteRange(p, time.Since(began))
	c.finish(p, result)
}

// finish forgets a claim and passes its acks to the lease.
func (c *Consumer) finish(p *claim, result claimResult) {
	p.cancel(nil)
	result.acks = p.delayIfAbandoned(result.acks)
	if p.lease.rateLimited && p.ackedInSQL.Load() {
		result.freed = []partitionLease{p.partitionLease()}
	}
	c.mu.Lock()
	key := p.key()
	if c.claims[key] = slices.DeleteFunc(c.claims[key], func(other *claim) bool { return other == p }); len(c.claims[key]) == 0 {
		delete(c.claims, key)
	}
	c.mu.Unlock()
	close(p.done)
	p.lease.results <- result
}
