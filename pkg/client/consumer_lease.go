package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"
)

// ackLinger is how long the acks of a finished partition wait for the other partitions of their pop. Under a limit
// they wait for limitedAckLinger, because a message counts as running until its ack.
const (
	ackLinger        = 5 * time.Millisecond
	limitedAckLinger = 500 * time.Microsecond
)

// lease is the partitions of one pop, which are renewed together.
type lease struct {
	id       string
	claims   []*claim
	received time.Time
	// rateLimited is set if its messages count against a rate limit.
	rateLimited bool
	// writes is the context of its acks.
	writes context.Context //nolint:containedctx // it outlives the handlers' contexts
	// results receives the acks of each claim when it ends, and has room for all of them.
	results chan claimResult
	// stopped reports whether its consumer has begun to stop.
	stopped func() bool
	// expires is by this machine's clock, because the database's may differ.
	expires atomic.Pointer[time.Time]
}

// claimResult has the last acks of a claim. written is nil, or is called when they have been sent.
type claimResult struct {
	acks    []Ack
	written func()
	// freed has its lease if an ack in SQL may have freed a place of a limit. The broker learns of that from a check.
	freed []partitionLease
}

// leaseKey is the key of the *lease in the context of its handlers.
type leaseKey struct{}

func (c *Consumer) newLease(handlers, writes context.Context, batch *Batch, expires time.Time) *lease {
	l := &lease{id: batch.LeaseID, received: time.Now(), rateLimited: batch.RateLimited, writes: writes, stopped: c.stopped}
	l.expires.Store(&expires)
	handlers = context.WithValue(handlers, leaseKey{}, l)
	byPartition := map[string]*claim{}
	for _, m := range batch.Messages {
		p := byPartition[m.PartitionID]
		if p == nil {
			p = &claim{lease: l, partitionID: m.PartitionID, done: make(chan struct{})}
			p.ctx, p.cancel = context.WithCancelCause(handlers)
			byPartition[m.PartitionID], l.claims = p, append(l.claims, p)
		}
		p.messages = append(p.messages, m)
	}
	l.results = make(chan claimResult, len(l.claims))
	return l
}

func (l *lease) expiry() time.Time { return *l.expires.Load() }

// keep renews the lease until its claims have ended, and writes their acks. If the handlers are fast,
// one request acknowledges the whole pop.
func (c *Consumer) keep(ctx context.Context, l *lease) {
	renewing, stopRenewing := context.WithCancel(ctx)
	defer stopRenewing()
	c.writing.Go(func() { c.renew(renewing, l) })
	c.writing.Go(func() { c.shortenRanges(renewing, l) })
	wait := ackLinger
	if l.rateLimited {
		wait = limitedAckLinger
	}
	for open := len(l.claims); open > 0; {
		results := []claimResult{<-l.results}
		open--
		for linger := time.After(wait); open > 0 && linger != nil; {
			select {
			case more := <-l.results:
				results = append(results, more)
				open--
			case <-linger:
				linger = nil
			}
		}
		c.writing.Go(func() {
			var acks []Ack
			var freed []partitionLease
			for _, result := range results {
				freed = append(freed, result.freed...)
				if acks = append(acks, result.acks...); result.written != nil {
					defer result.written() //nolint:gocritic // All wait for the same request.
				}
			}
			if c.write(ctx, l, acks, false); len(freed) > 0 {
				_, _ = c.leaseStates(ctx, checkPath, freed) // Without it, the places are free within a second.
			}
		})
	}
}

// renew extends the lease whenever a third of it has passed. If it cannot, the claims are lost.
func (c *Consumer) renew(ctx context.Context, l *lease) {
	var err error
	for err == nil && sleep(ctx, time.Until(l.expiry())-c.options.Lease*2/3) {
		err = c.extend(ctx, l)
	}
	if ctx.Err() != nil {
		return
	}
	if !errors.Is(err, ErrLeaseLost) {
		c.fail(fmt.Errorf("extend a lease: %w", err))
		if !sleep(ctx, time.Until(l.expiry())) {
			return
		}
	}
	for _, p := range l.claims {
		c.loseLease(p, err)
	}
}

// extend extends the lease once, and keeps trying until it expires.
func (c *Consumer) extend(ctx context.Context, l *lease) error {
	ctx, cancel := context.WithDeadline(ctx, l.expiry())
	defer cancel()
	for failures := 1; ; failures++ {
		expires := time.Now().Add(c.options.Lease)
		_, err := c.client.ExtendLease(ctx, l.id, c.options.Lease)
		switch {
		case err == nil:
			l.expires.Store(&expires)
			return nil
		case ctx.Err() == nil && c.contact.fatal(err):
			return err
		case !sleep(ctx, min(backoff(failures, err), c.options.Lease/6)):
			return fmt.Errorf("%w before it could be extended: %w", ErrLeaseLost, err)
		}
	}
}

// write sends acks, and reports whether the broker accepted all. It repeats those that failed for a
// temporary reason until the lease expires, after which their messages are delivered again. Failures of
// messages that the group has passed need no lease, and are repeated for as long as a new one would last.
func (c *Consumer) write(ctx context.Context, l *lease, acks []Ack, passed bool) bool {
	accepted, until := true, l.expiry
	if passed {
		end := time.Now().Add(c.options.Lease)
		until = func() time.Time { return end }
	}
	for failures := 1; len(acks) > 0; failures++ {
		results, err := c.sendAcks(ctx, acks)
		switch {
		case results != nil:
			var rejected bool
			acks, rejected = c.unsettled(ctx, l, acks, results)
			accepted = accepted && !rejected
		case ctx.Err() == nil && c.contact.fatal(err):
			c.fail(fmt.Errorf("ack: %w", err))
			return false
		}
		if len(acks) > 0 && (time.Now().After(until()) || !sleep(ctx, backoff(failures, err))) {
			if log := c.log.With("acks", len(acks), "error", err); passed {
				log.WarnContext(ctx, "queen: acks were not written, so their messages may count as completed")
			} else {
				log.WarnContext(ctx, "queen: acks were not written, so their messages may be delivered again")
			}
			return false
		}
	}
	return accepted
}

// sendAcks sends acks when an ack request is free.
func (c *Consumer) sendAcks(ctx context.Context, acks []Ack) ([]AckResult, error) {
	select {
	case c.ackSlots <- struct{}{}:
		defer func() { <-c.ackSlots }()
		return c.ackThroughFilter(ctx, acks)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// plainError replaces an error text that a firewall rejects, as many do with SQL and stack traces.
const plainError = "the handler failed, and a proxy rejected the text of its error"

// ackThroughFilter divides a request that a firewall rejects by partition, and sends a single partition's acks again
// with plain error texts. A part that still fails gets results without a code, and so is repeated.
func (c *Consumer) ackThroughFilter(ctx context.Context, acks []Ack) ([]AckResult, error) {
	results, err := c.client.Ack(ctx, acks...)
	if results != nil || !filtered(err) {
		return results, err
	}
	var starts []int
	plain, changed := slices.Clone(acks), false
	for i, ack := range acks {
		if i == 0 || ack.PartitionID != acks[i-1].PartitionID {
			starts = append(starts, i)
		}
		if ack.Error != "" && ack.Error != plainError {
			plain[i].Error, changed = plainError, true
		}
	}
	at := starts[len(starts)/2]
	switch {
	case at > 0:
	case changed:
		return c.ackThroughFilter(ctx, plain)
	case len(acks) > 1 && errors.Is(err, ErrTooLarge):
		at = len(acks) / 2
	default:
		return nil, err
	}
	results = make([]AckResult, len(acks))
	first, firstErr := c.ackThroughFilter(ctx, acks[:at])
	if copy(results, first); first == nil && len(starts) == 1 { // A later ack would complete these messages.
		return nil, firstErr
	}
	second, secondErr := c.ackThroughFilter(ctx, acks[at:])
	copy(results[at:], second)
	return results, errors.Join(firstErr, secondErr)
}

// unsettled returns the acks to send again, and reports whether any other was rejected.
func (c *Consumer) unsettled(ctx context.Context, l *lease, acks []Ack, results []AckResult) (again []Ack, rejected bool) {
	logged := ""
	for i, r := range results {
		switch {
		case r.Halted:
			c.log.ErrorContext(ctx, "queen: a partition has halted", "partitionId", acks[i].PartitionID, "transactionId", r.TransactionID)
		case r.Success:
		case !r.Code.final():
			again = append(again, acks[i])
		case acks[i].PartitionID != logged:
			rejected, logged = true, acks[i].PartitionID
			// Before the expiry, the usual cause is a handler's own ack, or a repeat after a lost response.
			level := slog.LevelDebug
			if time.Now().After(l.expiry()) {
				level = slog.LevelWarn
			}
			c.log.Log(ctx, level, "queen: an ack was rejected", "partitionId", logged, "transactionId", r.TransactionID,
				"code", r.Code, "error", withDetail(r.Error, r.Detail))
		}
	}
	return again, rejected
}
