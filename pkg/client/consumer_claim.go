package client

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"
)

// progressInterval is how often a partition with slow handlers acknowledges what it has completed.
// It limits the work that is repeated after a crash.
const progressInterval = time.Second

// claim is the messages of one partition under one lease.
type claim struct {
	lease       *lease
	partitionID string
	messages    []*Message
	// ctx is the context of the handlers.
	ctx    context.Context
	cancel context.CancelCauseFunc
	// done is closed when no handler of the claim runs any more.
	done chan struct{}
	lost atomic.Bool
	// running is the offset of the message that is being handled.
	running atomic.Int64
	// own is the ack that its handler has sent itself, or nil.
	own atomic.Pointer[ownAck]
}

// ownAck is an ack that a handler sends itself.
type ownAck struct {
	completes bool
	// committed is false while the outcome is unknown, as it always is in the caller's SQL transaction.
	committed bool
}

// noteOwnAck tells the consumer that a handler acknowledges its message itself. The claim is nil for
// a message that no consumer delivered.
func (p *claim) noteOwnAck(ack Ack, committed bool) {
	if p != nil && ack.Offset != nil && *ack.Offset == p.running.Load() {
		p.own.Store(&ownAck{ack.Status == "" || ack.Status == AckCompleted, committed})
	}
}

// lose ends a claim whose lease has ended. A handler's own ack may be what ended it, so such a
// handler is not cancelled.
func (p *claim) lose() {
	p.lost.Store(true)
	if p.own.Load() == nil {
		p.cancel(ErrLeaseLost)
	}
}

// process handles the messages in order until one is not completed, and returns the acks that end
// the claim. Acks are sent only between handlers, so they never wait for a handler's transaction.
func (c *Consumer) process(p *claim) []Ack {
	written, writtenAt := 0, time.Now() // The broker has the acks of messages[:written].
	wholeBatch := true                  // No message has been acknowledged yet.
	// ending returns acks for messages[i:], after the one that keeps earlier messages from returning.
	ending := func(i int, acks ...Ack) []Ack {
		if i > written {
			return append([]Ack{p.messages[i-1].Ack(AckCompleted)}, acks...)
		}
		return acks
	}
	for i, m := range p.messages {
		p.running.Store(m.Offset)
		p.own.Store(nil)
		if i > written && time.Since(writtenAt) >= progressInterval && c.mayBegin(p) {
			if c.writeProgress(p, ending(i)) {
				written, writtenAt, wholeBatch = i, time.Now(), false
			} else {
				p.lose()
			}
		}
		if !c.mayBegin(p) {
			return ending(i, m.Ack(AckRetry))
		}
		ack := c.call(p, m)
		own := p.own.Load()
		if own == nil {
			if ack.Status != AckCompleted {
				return ending(i, ack)
			}
			continue
		}
		wholeBatch = false
		switch {
		case own.committed && !own.completes: // That ack has ended the lease.
			return nil
		case own.committed:
			written = i + 1
		case ack.Status != AckCompleted || !own.completes:
			// If the handler's ack did commit, the broker ignores ours, so a second one releases the rest.
			if i+1 < len(p.messages) {
				return ending(i, ack, p.messages[i+1].Ack(AckRetry))
			}
			return ending(i, ack)
		}
	}
	if !wholeBatch {
		return ending(len(p.messages))
	}
	// The last ack would be enough, but the broker has a cheaper path for acks that name a whole batch.
	acks := make([]Ack, len(p.messages))
	for i, m := range p.messages {
		acks[i] = m.Ack(AckCompleted)
	}
	return acks
}

// writeProgress writes acks between two handlers. It has a deadline of its own, because the lease is
// renewed while the claim lasts. If it gives up or is cancelled, the claim's last acks replace these.
func (c *Consumer) writeProgress(p *claim, acks []Ack) bool {
	ctx, cancel := context.WithDeadline(p.ctx, p.lease.expiry())
	defer cancel()
	return c.write(ctx, p.lease, acks)
}

// mayBegin reports whether the claim's next message may be handled. It reads the clock itself,
// because the renewal may not have noticed the expiry yet after the process was suspended.
func (c *Consumer) mayBegin(p *claim) bool {
	return c.stopping.Err() == nil && p.ctx.Err() == nil && !p.lost.Load() && time.Now().Before(p.lease.expiry())
}

// call runs the handler on a message, logs an error, and returns the ack for the result.
func (c *Consumer) call(p *claim, m *Message) Ack {
	// The handler gets a copy, so that nothing it changes or keeps affects the consumer's acks.
	delivered := *m
	delivered.claim = p
	err := c.handle(p.ctx, &delivered)
	ack := m.Outcome(p.ctx, err)
	if err == nil {
		return ack
	}
	level := slog.LevelWarn
	attributes := []any{"partition", m.Partition, "transactionId", m.TransactionID, "status", string(ack.Status), "error", ack.Error}
	if panicked, ok := errors.AsType[*PanicError](err); ok {
		level, attributes = slog.LevelError, append(attributes, "stack", string(panicked.Stack))
	} else if ack.Status == AckRetry {
		level = slog.LevelDebug
	}
	c.log.Log(p.ctx, level, "queen: a handler returned an error", attributes...)
	return ack
}
