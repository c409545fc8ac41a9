package client

import (
	"context"
	"sync/atomic"
	"time"
)

// progressInterval is how often a partition with slow handlers acknowledges what it has completed.
// It limits the work that is repeated after a crash.
const progressInterval = time.Second

// singleAcks is how many messages of a redelivery are acknowledged one by one. Further acks follow whenever
// the number has doubled, so that a long batch stays cheap and each crash still halves what is repeated.
const singleAcks = 16

// claim is the messages of one partition, or one range of unordered messages, under one lease.
type claim struct {
	lease       *lease
	partitionID string
	messages    []*Message
	// ctx is the context of the handlers.
	ctx    context.Context
	cancel context.CancelCauseFunc
	// done is closed when no handler of the claim runs any more.
	done         chan struct{}
	lost, paused atomic.Bool
	// waitLogged limits the warning about a suspect that waits for other queues to one.
	waitLogged atomic.Bool
	// counts is set while an expiry of its lease would count towards maxDeliveries.
	counts atomic.Bool
	// latest is the last call of the handler, or nil before the first.
	latest atomic.Pointer[handlerCall]
	// ackedInSQL is set when a handler has called AckTx.
	ackedInSQL atomic.Bool
	cut        rangeCut

	// The rest belongs to the goroutine that serves the claim.
	completed  int // messages[:completed] need no handler any more
	written    int // the broker has the acks of messages[:written]
	failedEnd  int // the end of a batch that has failed
	writtenAt  time.Time
	sliceBegan time.Time
	hasSlot    bool // it holds one of its consumer's handler slots
	placed     bool // it holds one of its worker's places
	touched    bool // an ack has been sent, by the consumer or by a handler
	singly     bool // a batch handler gets one message at a time
	isolated   bool // the claim is a suspect that runs alone
	abandoned  bool // a stop has left its handler running
	late       bool // it got its handler too late for a rate limit
	// mustRunAloneSince is zero until the broker says that a further crash would give the suspect up.
	mustRunAloneSince time.Time
}

// redelivered reports whether the claim may have ended in a crash before. Its progress is then written before later
// handlers begin, because one of them may end every process that runs it.
func (p *claim) redelivered() bool {
	m := p.messages[0]
	if m.Unordered { // It returns alone after a failure, so its attempts account for the deliveries that ended without a crash.
		return m.Suspect || m.DeliveryAttempt > m.Attempt
	}
	return m.DeliveryAttempt > 1
}

// claimKey is the same for two claims if the later one shows that the lease of the earlier has ended.
type claimKey struct {
	partitionID string
	// first is the offset of a range, whose id the broker uses again as soon as a handler's own ack has finished it.
	first int64
}

func (p *claim) key() claimKey {
	if m := p.messages[0]; m.Unordered {
		return claimKey{p.partitionID, m.Offset}
	}
	return claimKey{partitionID: p.partitionID}
}

// lose ends a claim whose lease has ended, and reports whether that cancelled it. A handler's own
// ack may be what ended the lease, so such a handler is not cancelled.
func (p *claim) lose() bool {
	p.lost.Store(true)
	if call := p.latest.Load(); p.ctx.Err() != nil || call != nil && call.own.Load() != nil {
		return false
	}
	p.cancel(ErrLeaseLost)
	return true
}

// afterProgress returns the acks, after the one that keeps the completed messages from returning.
func (p *claim) afterProgress(acks ...Ack) []Ack {
	if p.completed > p.written {
		return append([]Ack{p.messages[p.completed-1].Ack(AckCompleted)}, acks...)
	}
	return acks
}

// endWith returns the acks that end the claim with the one for its next message. They name the rest of a batch that has
// failed, because an ack of its handler may still pass those, and the broker keeps only what is reported. Their errors
// also tell a rate limit that they were begun.
func (p *claim) endWith(next Ack) []Ack {
	acks := p.afterProgress(next)
	for i := p.completed + 1; i < p.failedEnd; i++ {
		ack := p.messages[i].Ack(AckRetry)
		ack.Error = "its batch failed"
		acks = append(acks, ack)
	}
	return acks
}

// handBack returns the acks that release the remaining messages without using a retry.
func (p *claim) handBack() []Ack {
	if p.cut.gaveAway(p.completed) {
		return p.afterProgress()
	}
	return p.endWith(p.messages[p.completed].Ack(AckRetry))
}

// process handles the messages in order until one is not completed, and returns the acks that end
// the claim. It sends acks only between handlers, so it never waits for a handler's transaction.
func (c *Consumer) process(p *claim) []Ack {
	p.sliceBegan, p.writtenAt = time.Now(), time.Now()
	p.singly = c.batches && p.lease.rateLimited && p.messages[0].DeliveryAttempt > 1 // see settle
	for p.completed < len(p.messages) {
		if p.late || p.cut.dropped(p.completed) {
			return p.handBack()
		}
		if p.completed > 0 && (!p.singly && p.lease.tooLate() || c.sliceEnded(p.sliceBegan)) {
			c.limitBatches(p.completed)
			return p.handBack()
		}
		c.writeProgress(p)
		call := c.callHandler(p)
		if call == nil {
			return p.handBack()
		}
		if call.unreportable {
			c.log.WarnContext(p.ctx, "queen: a batch waits for its lease to end, because the broker did not say whether its own ack has committed")
			return p.afterProgress()
		}
		if acks, ended := c.settle(p, call); ended {
			return acks
		}
	}
	if p.touched {
		return p.afterProgress()
	}
	// The last ack would be enough, but the broker has a cheaper path for acks that name a whole batch.
	acks := make([]Ack, len(p.messages))
	for i, m := range p.messages {
		acks[i] = m.Ack(AckCompleted)
	}
	return acks
}

// settle applies the result of a call, and the acks that the handler has sent itself. If that ends the
// claim, it returns the claim's last acks.
func (c *Consumer) settle(p *claim, call *handlerCall) (acks []Ack, ended bool) {
	failed, known := call.failedAt()
	own := call.own.Load()
	if own != nil {
		p.touched, p.written = true, max(p.written, int(call.committed.Load()))
	}
	p.completed = max(failed, p.written)
	if call.err == nil && (own == nil || own.completes) {
		return nil, false
	}
	m := p.messages[min(failed, call.end-1)]
	if !known && !own.released() && p.completed < call.end {
		p.failedEnd = call.end
		ack := m.Outcome(p.ctx, call.err)
		divide := ack.Status != AckRetry
		if divide {
			c.log.WarnContext(p.ctx, "queen: a batch failed, so its messages are handled one at a time", "partition", m.Partition, "error", call.err)
		}
		if p.lease.rateLimited && p.completed < call.end-1 {
			first := p.messages[p.completed].Ack(AckRetry) // Only a new delivery counts against the limit.
			if !divide {
				first.Delay, first.Error = ack.Delay, ack.Error
			}
			return p.endWith(first), true
		}
		if divide {
			p.singly, p.sliceBegan = true, time.Now() // What is handed back returns as a batch, and fails again.
			return nil, false
		}
	}
	ack := c.outcome(p.ctx, m, call.err)
	switch {
	case own.released():
		return nil, true
	case failed < p.written: // The handler failed after it had completed the message.
		return nil, false
	}
	p.completed = min(p.completed, call.end-1)
	if own != nil && !own.committed {
		p.failedEnd = max(p.failedEnd, call.end)
	}
	acks = p.endWith(ack)
	if rest := max(call.end, p.failedEnd); own != nil && !own.committed && rest < len(p.messages) {
		// If the handler's ack did commit, the broker ignores ours, so a second one releases the rest.
		acks = append(acks, p.messages[rest].Ack(AckRetry))
	}
	return acks, true
}

// writeProgress acknowledges the completed messages if that is due. It has a deadline of its own, because
// the lease is renewed while the claim lasts. If it gives up, the claim's last acks replace this one.
func (c *Consumer) writeProgress(p *claim) {
	urgent := p.redelivered() && (p.completed <= singleAcks || p.completed >= 2*p.written)
	if p.completed == p.written || !urgent && time.Since(p.writtenAt) < progressInterval || !c.mayBegin(p) {
		return
	}
	if urgent {
		defer c.crashes.expectAck()()
	}
	ctx, cancel := context.WithDeadline(p.ctx, p.lease.expiry())
	defer cancel()
	if c.write(ctx, p.lease, p.afterProgress(), false) {
		p.written, p.writtenAt, p.touched = p.completed, time.Now(), true
	} else {
		p.lose()
	}
}

// mayBegin reports whether the claim's next message may be handled. It reads the clock itself,
// because the renewal may not have noticed the expiry yet after the process was suspended.
func (c *Consumer) mayBegin(p *claim) bool {
	return c.stopping.Err() == nil && p.ctx.Err() == nil && !p.lost.Load() && !p.paused.Load() && time.Now().Before(p.lease.expiry())
}
