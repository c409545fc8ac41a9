package client

import (
	"context"
	"errors"
	"fmt"
)

// BatchHandler handles consecutive messages of one partition, in order. Its result decides what
// happens to them:
//
//	nil            All are completed.
//	FailAt         Those before the given one are completed, and the error applies to that one.
//	RetryAfter     All are delivered again after the delay, without using a retry.
//	another error  The handler is called again with one message at a time, to find the one that fails.
//
// For a single message, the result means the same as that of a [Handler]. A message that has failed before
// comes alone, and a batch ends before a payload that does not decode. Pauses and time slices act only
// between calls, so choose a Batch that takes a few seconds at most.
//
// A handler that acknowledges by itself should name every message that it has handled. If it fails, those
// that its acks have passed without naming them become dead letters, except before the index of FailAt.
type BatchHandler[T any] func(ctx context.Context, batch []*Delivery[T]) error

// FailAt returns the error of a [BatchHandler] that has completed batch[:index] and failed on
// batch[index]. The reason may come from [GiveUp] or [RetryAfter]. Joined with other errors, it counts as
// any other error, because those may belong to earlier messages.
func FailAt(index int, reason error) error {
	if reason == nil {
		reason = errors.New("the handler failed")
	}
	return &indexedError{reason, index}
}

// indexedError is the result of FailAt.
type indexedError struct {
	error
	index int
}

func (f *indexedError) Unwrap() error { return f.error }

func (f *indexedError) within(size int) bool { return f.index >= 0 && f.index < size }

// soleIndex returns the result of FailAt in err, or nil if there is none or err has further causes.
func soleIndex(err error) *indexedError {
	switch e := err.(type) { //nolint:errorlint // It walks the tree itself.
	case *indexedError:
		return e
	case interface{ Unwrap() error }:
		return soleIndex(e.Unwrap())
	case interface{ Unwrap() []error }:
		// The consumer adds ErrHandlerTimeout to the handler's error.
		if causes := e.Unwrap(); len(causes) == 1 || len(causes) == 2 && causes[0] == ErrHandlerTimeout { //nolint:errorlint // as above
			return soleIndex(causes[len(causes)-1])
		}
	}
	return nil
}

// handle decodes the messages and calls h.
func (h BatchHandler[T]) handle(ctx context.Context, messages []Message) (err error) {
	defer recoverInto(&err)
	batch := make([]*Delivery[T], 0, len(messages))
	var undecoded error
	for i := range messages {
		d, err := deliver[T](&messages[i])
		if err != nil {
			undecoded = FailAt(i, err)
			break
		}
		batch = append(batch, d)
	}
	if len(batch) == 0 {
		return undecoded
	}
	err = h(ctx, batch)
	if at, ok := errors.AsType[*indexedError](err); ok && !at.within(len(batch)) {
		return fmt.Errorf("the index of FailAt is %d, but the batch has only 0 to %d: %w", at.index, len(batch)-1, at.error)
	} else if err != nil {
		return err
	}
	return undecoded
}
