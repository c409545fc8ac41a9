package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// maxTimeoutGrace is how long a consumer waits for a handler to return after its timeout, unless the
// timeout itself is shorter.
const maxTimeoutGrace = 5 * time.Second

// ErrHandlerTimeout is the cause with which [ConsumerConfig.HandlerTimeout] ends a handler's context.
var ErrHandlerTimeout = errors.New("the handler timed out")

// handlerCall is one call of the handler, on messages[first:end] of its claim.
type handlerCall struct {
	first, end int
	began      time.Time
	returned   atomic.Bool
	err        error
	// own is the last ack that the handler has sent itself, or nil. Such acks are known to have completed
	// messages[:committed].
	own       atomic.Pointer[ownAck]
	committed atomic.Int64

	// The rest belongs to the consumer's watch once the call has begun.
	reports     int  // warnings that the call takes long
	progressDue bool // the messages before the call still need their ack
}

// ownAck is an ack that a handler sends itself.
type ownAck struct {
	completes bool
	// committed is false while the outcome is unknown, as it always is in the caller's SQL transaction.
	committed bool
}

// released reports whether the ack has ended the lease without completing its message.
func (a *ownAck) released() bool { return a != nil && a.committed && !a.completes }

// claimPosition is where a message lies in its claim. It is zero for a message that no consumer delivered.
type claimPosition struct {
	claim *claim
	index int
}

// noteOwnAck tells the consumer that a handler acknowledges the message itself.
func (at claimPosition) noteOwnAck(ack Ack, committed bool) {
	if at.claim == nil {
		return
	}
	call := at.claim.latest.Load()
	if at.index < call.first || at.index >= call.end || call.own.Load().released() {
		return
	}
	completes := ack.Status == "" || ack.Status == AckCompleted
	if completes && committed {
		call.committed.Store(max(call.committed.Load(), int64(at.index+1)))
	}
	call.own.Store(&ownAck{completes, committed})
}

const notCommitted = "queen: a handler returned although its SQL transaction had not committed; returning completes its message anyway"

// sqlAck is an ack in a handler's SQL transaction. The next ack finds out whether it has committed: that of a
// later handler, or else the consumer's.
type sqlAck struct {
	index  int
	offset int64
	xid    string
}

// earlierSQLAck returns the claim's last ack in SQL, if the handler that made it has returned.
func (at claimPosition) earlierSQLAck() sqlAck {
	if at.claim != nil {
		if last := at.claim.lastSQLAck.Load(); last != nil && last.index < at.claim.latest.Load().first {
			return *last
		}
	}
	return sqlAck{}
}

// failedAt returns the position in the claim of the first message that the call did not complete. known
// is false if the error of a batch names no message.
func (call *handlerCall) failedAt() (position int, known bool) {
	if call.err == nil {
		return call.end, true
	}
	if at, ok := errors.AsType[*indexedError](call.err); ok && at.within(call.end-call.first) {
		return call.first + at.index, true
	}
	return call.first, call.end-call.first == 1
}

// callHandler runs the handler on the next messages of a claim. It returns nil if they may not begin.
func (c *Consumer) callHandler(p *claim) *handlerCall {
	if !p.isolated {
		entered := c.gate.enter(p.ctx, p.messages[p.completed])
		defer c.gate.leave(entered)
	}
	call := &handlerCall{first: p.completed, end: p.completed + 1, began: time.Now()}
	// A message that has failed before would probably fail its batch again.
	if c.batches && !p.singly && p.messages[call.first].Attempt <= 1 {
		call.end = len(p.messages)
	}
	// A handler that has acknowledged the previous message itself may hold the cursor in its transaction.
	call.progressDue = p.completed > p.written && p.latest.Load().own.Load() == nil
	p.latest.Store(call)
	defer call.returned.Store(true)
	if !c.mayBegin(p) {
		return nil
	}
	// The handler gets copies, so that nothing it changes or keeps affects the consumer's acks.
	delivered := make([]Message, call.end-call.first)
	for i := range delivered {
		delivered[i] = *p.messages[call.first+i]
		delivered[i].claim = claimPosition{p, call.first + i}
	}
	if c.config.HandlerTimeout > 0 {
		call.err = c.handleWithTimeout(p.ctx, delivered)
	} else {
		call.err = c.handle(p.ctx, delivered)
	}
	return call
}

// handleWithTimeout runs the handler in a goroutine of its own, because one that ignores its context
// must not keep the partition either.
func (c *Consumer) handleWithTimeout(ctx context.Context, messages []Message) error {
	timeout, first := c.config.HandlerTimeout, messages[0]
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, ErrHandlerTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- c.handle(ctx, messages) }()
	deadline, _ := ctx.Deadline()
	select {
	case err := <-result:
		if err != nil && errors.Is(context.Cause(ctx), ErrHandlerTimeout) && !errors.Is(err, ErrHandlerTimeout) {
			return fmt.Errorf("%w after %s: %w", ErrHandlerTimeout, timeout, err)
		}
		return err
	case <-time.After(time.Until(deadline.Add(min(timeout, maxTimeoutGrace)))):
		c.log.ErrorContext(ctx, "queen: a handler ignores the end of its context and is left running", first.logAttributes()...)
		return fmt.Errorf("%w after %s and has not returned", ErrHandlerTimeout, timeout)
	}
}

// outcome returns the ack for a handler's result, and logs an error.
func (c *Consumer) outcome(ctx context.Context, m *Message, err error) Ack {
	ack := m.Outcome(ctx, err)
	if err == nil {
		return ack
	}
	if ack.Status == AckFailed && c.config.Backoff != nil && !c.delays.active(ctx, c.client, m.Queue) {
		ack.Delay = min(max(c.config.Backoff(m.Attempt), 0), MaxRetryDelay)
	}
	level := slog.LevelWarn
	attributes := m.logAttributes("attempt", m.Attempt, "status", string(ack.sentStatus()), "error", ack.Error)
	if panicked, ok := errors.AsType[*PanicError](err); ok {
		level, attributes = slog.LevelError, append(attributes, "stack", string(panicked.Stack))
	} else if ack.Status == AckRetry {
		level = slog.LevelDebug
	}
	c.log.Log(ctx, level, "queen: a handler returned an error", attributes...)
	return ack
}

func (m *Message) logAttributes(more ...any) []any {
	return append([]any{"partition", m.Partition, "offset", m.Offset, "transactionId", m.TransactionID}, more...)
}
