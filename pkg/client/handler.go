package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

const (
	// MaxRetryDelay is the longest delay that a broker accepts. [RetryAfter] shortens a longer one.
	MaxRetryDelay = 7 * 24 * time.Hour
	// MaxErrorBytes is how much of a handler's error text is recorded with a failure.
	MaxErrorBytes = 4096
)

// Delivery is a message with its decoded payload.
type Delivery[T any] struct {
	*Message
	// Value is the payload, decoded by [Message.Decode].
	Value T
}

// Handler handles one message. Its result decides what happens to the message:
//
//	nil            It is completed.
//	RetryAfter     It is delivered again after the delay, without using a retry.
//	GiveUp         It becomes a dead letter at once, even in a queue that halts.
//	another error  It uses one of the queue's retries, and so does a panic.
//
// A payload that does not decode into T halts its partition in a queue that halts, and becomes a dead
// letter in any other.
//
// The context ends when the lease is lost, with the cause [ErrLeaseLost], and when the consumer is
// cancelled. An error that is returned after that uses no retry. One after
// [ConsumerConfig.HandlerTimeout] does. If the handler has used the context, nil then counts as an error
// too, because it may have stopped early.
//
// A handler that acknowledges its message itself must commit that before it returns. Otherwise nil
// counts as the error [ErrNotCommitted].
type Handler[T any] func(ctx context.Context, d *Delivery[T]) error

// MessageHandler is a handler as [Middleware] sees it, before the payload is decoded.
type MessageHandler func(ctx context.Context, m *Message) error

// Middleware wraps the decoding and handling of every message.
type Middleware func(next MessageHandler) MessageHandler

// Wrap returns the function that a [Consumer] calls for each message. It runs the middleware, the
// first one outermost, decodes the payload, calls h, and turns a panic into a [*PanicError].
func (h Handler[T]) Wrap(middleware ...Middleware) MessageHandler {
	handle := recovering(func(ctx context.Context, m *Message) error {
		d, err := deliver[T](m)
		if err != nil {
			return err
		}
		return h(ctx, d)
	})
	for _, wrap := range slices.Backward(middleware) {
		handle = recovering(wrap(handle))
	}
	return handle
}

// deliver decodes the payload of a message.
func deliver[T any](m *Message) (*Delivery[T], error) {
	d := &Delivery[T]{Message: m}
	if raw, ok := any(&d.Value).(*json.RawMessage); ok {
		*raw = m.Data
	} else if err := m.Decode(&d.Value); err != nil {
		return nil, &decision{error: err, status: AckDeadLetter, unprocessable: true}
	}
	return d, nil
}

func recovering(next MessageHandler) MessageHandler {
	return func(ctx context.Context, m *Message) (err error) {
		defer recoverInto(&err)
		return next(ctx, m)
	}
}

// recoverInto turns a panic into an error. It must be deferred directly.
func recoverInto(err *error) {
	if value := recover(); value != nil {
		*err = &PanicError{Value: value, Stack: debug.Stack()}
	}
}

// PanicError is the error of a handler that panicked.
type PanicError struct {
	// Value is the argument of panic.
	Value any
	// Stack is the stack trace of the handler's goroutine.
	Stack []byte
}

func (e *PanicError) Error() string { return fmt.Sprintf("panic: %v", e.Value) }

// decision is a handler's error that asks for another status than AckFailed.
type decision struct {
	error
	status        AckStatus
	delay         time.Duration
	unprocessable bool // as in Ack
}

func (d *decision) Unwrap() error { return d.error }

// GiveUp returns an error that makes the handler's message a dead letter, whatever retries it has
// left. The reason is recorded with it, and may be nil.
func GiveUp(reason error) error {
	return &decision{error: cmp.Or(reason, errors.New("the handler gave up")), status: AckDeadLetter}
}

// RetryAfter returns an error that has the handler's message delivered again after the delay,
// without using a retry. Its partition waits meanwhile. The reason may be nil.
func RetryAfter(delay time.Duration, reason error) error {
	return &decision{error: cmp.Or(reason, errors.New("the handler asked for a retry")), status: AckRetry, delay: min(max(delay, 0), MaxRetryDelay)}
}

// Outcome returns the ack for the result of a [Handler] that ran with the context.
func (m *Message) Outcome(ctx context.Context, result error) Ack {
	if result == nil {
		return m.Ack(AckCompleted)
	}
	ack := m.Ack(AckFailed)
	if d, ok := errors.AsType[*decision](result); ok {
		ack.Status, ack.Delay, ack.unprocessable = d.status, d.delay, d.unprocessable
	} else if ctx.Err() != nil {
		ack.Status = AckRetry
	}
	// Sprint survives a nil pointer in the interface, and PostgreSQL cannot store NUL.
	text := strings.ToValidUTF8(strings.ReplaceAll(fmt.Sprint(result), "\x00", "\uFFFD"), "\uFFFD")
	ack.Error = strings.ToValidUTF8(text[:min(len(text), MaxErrorBytes)], "")
	return ack
}
