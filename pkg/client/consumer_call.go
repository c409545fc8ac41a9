package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// maxTimeoutGrace is how long a consumer waits for a handler to return after its timeout, unless the
// timeout itself is shorter.
const maxTimeoutGrace = 5 * time.Second

// ErrHandlerTimeout is the cause with which [ConsumerConfig.HandlerTimeout] ends a handler's context.
var ErrHandlerTimeout = errors.New("the handler timed out")

// ErrNotCommitted fails a message whose handler has begun to acknowledge it, and has gone on without a commit.
var ErrNotCommitted = errors.New("the handler's own ack has not committed: its transaction was rolled back or is still open")

var errExited = errors.New("the handler ended its goroutine with runtime.Goexit")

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
	// The handler has tried to complete messages[:expected], and at its last try messages[:tried].
	expected, tried atomic.Int64
	// unreportable is set if the handler has succeeded with messages that its ack of a later one may have completed. A
	// failure of the first would then make a dead letter, so the rest is left to the expiry of the lease.
	unreportable bool

	mu sync.Mutex // protects the next two
	// named has the messages that a committed ack of the handler has named, and inSQL those of its latest SQL transaction.
	named, inSQL []int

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

// call returns the latest call of the claim, if the message belongs to it.
func (at claimPosition) call() *handlerCall {
	if at.claim == nil {
		return nil
	}
	if call := at.claim.latest.Load(); at.index >= call.first && at.index < call.end {
		return call
	}
	return nil
}

// noteOwnAck tells the consumer that a handler acknowledges the message itself.
func (at claimPosition) noteOwnAck(ack Ack, committed bool) {
	call := at.call()
	if call == nil {
		return
	}
	call.mu.Lock()
	defer call.mu.Unlock()
	if call.inSQL = nil; committed {
		call.named = append(call.named, at.index)
	}
	call.record(at.index, ack.Status == "" || ack.Status == AckCompleted, committed)
}

// noteSQLAck is noteOwnAck for an ack in an open SQL transaction. earlier is the result of expectAck, whose ack has
// committed or is in the same transaction.
func (at claimPosition) noteSQLAck(earlier *Message) {
	call := at.call()
	if call == nil {
		return
	}
	call.mu.Lock()
	defer call.mu.Unlock()
	if earlier == nil || earlier.claim.index != call.lastInSQL() {
		call.inSQL = nil
	}
	call.inSQL = append(call.inSQL, at.index)
	at.claim.ackedInSQL.Store(true)
	call.record(at.index, true, false)
}

// notePassed tells the consumer that the group has passed the message. That proves the commit of its own ack only if
// no other ack has followed that.
func (at claimPosition) notePassed() {
	call := at.call()
	if call == nil {
		return
	}
	call.mu.Lock()
	defer call.mu.Unlock()
	if at.index == call.lastInSQL() {
		call.named, call.inSQL = append(call.named, call.inSQL...), nil
	}
	call.record(at.index, true, true)
}

// lastInSQL returns the last of inSQL, or -1. The caller holds mu.
func (call *handlerCall) lastInSQL() int {
	if len(call.inSQL) == 0 {
		return -1
	}
	return call.inSQL[len(call.inSQL)-1]
}

// record applies an ack to the progress of the call. The caller holds mu.
func (call *handlerCall) record(index int, completes, committed bool) {
	if call.own.Load().released() {
		return
	}
	if completes && committed {
		call.committed.Store(max(call.committed.Load(), int64(index+1)))
	} else if completes {
		call.expected.Store(max(call.expected.Load(), int64(index+1)))
	}
	call.own.Store(&ownAck{completes, committed})
}

// expectAck tells the consumer that only the handler's own transaction may complete the message. It returns an
// earlier message of the call whose ack is not known to have committed, or nil.
func (at claimPosition) expectAck() *Message {
	call := at.call()
	if call == nil {
		return nil
	}
	end := int64(at.index + 1)
	call.expected.Store(max(call.expected.Load(), end))
	if tried := call.tried.Swap(end); tried < end && tried > call.committed.Load() {
		return at.claim.delivered(int(tried - 1))
	}
	return nil
}

// delivered returns a copy of a message, so that nothing a handler changes or keeps affects the consumer's acks.
func (p *claim) delivered(index int) *Message {
	m := *p.messages[index]
	m.claim = claimPosition{p, index}
	return &m
}

// requireCommitted asks the broker whether the group has passed a message, because only the cursor shows a rollback to a savepoint.
func (c *Client) requireCommitted(ctx context.Context, m *Message) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()
	options := WaitOptions{Partition: m.Partition, Offset: &m.Offset, Unordered: m.Unordered, Timeout: -1}
	state, err := c.Wait(ctx, m.Queue, cmp.Or(m.Group, QueueModeGroup), options)
	switch {
	case err != nil:
		return RetryAfter(0, fmt.Errorf("check whether the handler's own ack has committed: %w", err))
	case state != WaitCompleted && state != WaitSkipped:
		return ErrNotCommitted
	}
	m.claim.notePassed()
	return nil
}

// confirm returns the result of a call, or else an error if that would complete a message in place of the handler's own ack.
func (c *Consumer) confirm(p *claim, call *handlerCall) error {
	if own := call.own.Load(); own != nil && !own.completes && (own.committed || call.err == nil) {
		if own.committed {
			return call.err
		}
		return ErrNotCommitted
	}
	expected := int(call.expected.Load())
	if expected <= int(call.committed.Load()) {
		return call.err
	}
	err := c.client.requireCommitted(p.ctx, p.delivered(expected-1))
	_, unknown := errors.AsType[*decision](err)
	failed, _ := call.failedAt()
	call.unreportable = unknown && expected-1 > call.first && failed >= expected
	call.mu.Lock()
	last := call.lastInSQL()
	call.mu.Unlock()
	if last < expected-1 && last >= int(call.committed.Load()) {
		_ = c.client.requireCommitted(p.ctx, p.delivered(last)) // It may have committed although a later ack was refused.
	}
	switch {
	case err == nil, failed <= max(call.first, int(call.committed.Load())):
		return call.err
	case failed < expected: // FailAt completes the messages before its index.
		return cmp.Or(c.client.requireCommitted(p.ctx, p.delivered(failed-1)), call.err)
	}
	return err
}

// failedAt returns the position in the claim of the first message that the call did not complete. known
// is false if the error of a batch names no message.
func (call *handlerCall) failedAt() (position int, known bool) {
	if call.err == nil {
		return call.end, true
	}
	if at := soleIndex(call.err); at != nil && at.within(call.end-call.first) {
		return call.first + at.index, true
	}
	return call.first, call.end-call.first == 1
}

// callHandler runs the handler on the next messages of a claim. It returns nil if they may not begin.
func (c *Consumer) callHandler(p *claim) *handlerCall {
	if !p.isolated {
		entered, ok := c.gate.enter(p.ctx, p.messages[p.completed], func() { c.unplace(p) })
		defer c.gate.leave(entered)
		if !ok || !c.enterProcess(p) {
			return nil
		}
		defer c.crashes.leave(c, p.risk())
	}
	call := &handlerCall{first: p.completed, end: p.completed + 1, began: time.Now()}
	// A message that has failed before would probably fail its batch again.
	if c.batches && !p.singly && p.messages[call.first].Attempt <= 1 {
		call.end = len(p.messages)
	}
	if call.end = p.cut.begin(call.end); call.end <= call.first {
		return nil
	}
	// A handler that has acknowledged the previous message itself may hold the cursor in its transaction.
	call.progressDue = p.completed > p.written && p.latest.Load().own.Load() == nil
	p.latest.Store(call)
	defer call.returned.Store(true)
	if !c.mayBegin(p) {
		return nil
	}
	first := p.delivered(call.first)
	if c.batches {
		first.batch = append(make([]*Message, 0, call.end-call.first), first)
		for i := call.first + 1; i < call.end; i++ {
			first.batch = append(first.batch, p.delivered(i))
		}
	}
	call.err = c.runHandler(p.ctx, first)
	result := call.err
	failed, _ := call.failedAt()
	call.err = c.confirm(p, call)
	if result != nil {
		c.reportPassed(p, call, failed, result)
	}
	return call
}

// reportPassed reports the messages from failed on that a handler's acks have passed without naming them. They cannot
// come again, so the broker makes them dead letters.
func (c *Consumer) reportPassed(p *claim, call *handlerCall, failed int, result error) {
	call.mu.Lock()
	named, end := map[int]bool{}, int(call.committed.Load())
	for _, i := range call.named {
		named[i], end = true, max(end, i)
	}
	call.mu.Unlock()
	var acks []Ack
	text := p.messages[failed].Outcome(p.ctx, result).Error
	for i := failed; i < end; i++ {
		if !named[i] {
			ack := p.messages[i].Ack(AckFailed)
			ack.Error = text
			acks = append(acks, ack)
		}
	}
	if len(acks) > 0 {
		c.log.WarnContext(p.ctx, "queen: a handler failed, so messages that may have been passed without their own ack are reported as failed",
			"partition", p.messages[0].Partition, "messages", len(acks), "error", text)
		c.writing.Go(func() { c.write(p.lease.writes, p.lease, acks, true) })
	}
}

// watchedContext records whether a handler has asked for its end.
type watchedContext struct {
	context.Context //nolint:containedctx // it is a context
	watched         atomic.Bool
}

func (w *watchedContext) Done() <-chan struct{} { w.watched.Store(true); return w.Context.Done() }
func (w *watchedContext) Err() error            { w.watched.Store(true); return w.Context.Err() }

// handleWatching does not take nil for success from a handler that may have returned because its context ended.
func (c *Consumer) handleWatching(ctx context.Context, m *Message) error {
	w := &watchedContext{Context: ctx}
	if err := c.handle(w, m); err != nil || !w.watched.Load() {
		return err
	}
	return context.Cause(ctx)
}

// runHandler runs the handler in a goroutine of its own. What it does to that goroutine or its thread then ends with the
// call, and one that ignores its timeout or a stop does not keep the partition.
func (c *Consumer) runHandler(ctx context.Context, m *Message) error {
	c.running.Add(1)
	defer c.running.Add(-1)
	timeout, p := c.config.HandlerTimeout, m.claim.claim
	original := p.messages[m.claim.index]
	var overdue <-chan time.Time
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, ErrHandlerTimeout)
		defer cancel()
		overdue = time.After(max(timeout, timeout+min(timeout, maxTimeoutGrace))) // The sum may overflow.
	}
	result := make(chan error, 1)
	go func() {
		growStack()
		err := errExited
		defer func() { result <- err }()
		err = c.handleWatching(ctx, m)
	}()
	var err error
	select {
	case err = <-result:
		if err != nil && errors.Is(context.Cause(ctx), ErrHandlerTimeout) && !errors.Is(err, ErrHandlerTimeout) {
			return fmt.Errorf("%w after %s: %w", ErrHandlerTimeout, timeout, err)
		}
		return err
	case <-overdue:
		err = fmt.Errorf("%w after %s and has not returned", ErrHandlerTimeout, timeout)
	case <-c.abandoning.Done():
		p.abandoned, err = true, errAbandoned
	}
	c.log.ErrorContext(ctx, "queen: a handler ignores the end of its context and is left running", original.logAttributes()...)
	return err
}

// growStack grows the stack of a new goroutine while it is empty. Copying it in the middle of decoding a payload took an
// eighth of a consumer's processor time.
//
//go:noinline
func growStack() {
	var frame [4 << 10]byte
	runtime.KeepAlive(&frame)
}

// outcome returns the ack for a handler's result, and logs an error.
func (c *Consumer) outcome(ctx context.Context, m *Message, err error) Ack {
	ack := m.Outcome(ctx, err)
	if err == nil {
		return ack
	}
	if ack.Status == AckFailed && !c.delays.active(ctx, c.client, m.Queue) {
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
