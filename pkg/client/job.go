package client

import (
	"cmp"
	"context"
	"fmt"
)

// JobType defines a queue's name, payload and options once, for those who send and those who handle. It needs no client.
type JobType[T any] struct {
	Queue string
	// Partition returns the partition of a payload. Without it, all messages share DefaultPartition, and run one at a time
	// unless they are Unordered.
	Partition func(T) string
	// Unordered is [Outgoing.Unordered] for all its messages.
	Unordered Unordered
	// Validate rejects a payload when it is sent, with [ErrInvalid]. One that is delivered all the same is treated like a
	// payload that does not decode.
	Validate func(T) error
	// Consumer has the settings of its consumer. Those that are zero come from the [WorkerConfig].
	Consumer ConsumerConfig
	// QueueOptions are merged into the queue's options before a consumer's first pop. Its token must allow that.
	QueueOptions *QueueOptions
}

// Message returns a message for any call that takes one. If Validate rejects the payload, that call fails.
func (j JobType[T]) Message(payload T) Outgoing {
	m := Outgoing{Queue: j.Queue, Unordered: j.Unordered, Payload: payload}
	if err := j.check(payload); err != nil {
		m.Payload = payloadError{err}
	} else if j.Partition != nil {
		m.Partition = j.Partition(payload)
	}
	return m
}

// payloadError carries the error of Validate to the call that sends its message.
type payloadError struct{ error }

func (r payloadError) MarshalJSON() ([]byte, error) { return nil, r.error }

func (j JobType[T]) check(payload T) error {
	if j.Validate == nil {
		return nil
	}
	if err := j.Validate(payload); err != nil {
		return fmt.Errorf("the payload is not valid: %w", err)
	}
	return nil
}

// Config returns the configuration for [Consume] or [NewConsumer], which also need [JobType.Handler].
func (j JobType[T]) Config() ConsumerConfig {
	config := j.Consumer
	config.Queue, config.queueOptions = cmp.Or(j.Queue, config.Queue), j.QueueOptions
	return config
}

// Handler returns a handler that calls h with the payloads that Validate accepts. [Handle] applies it itself.
func (j JobType[T]) Handler(h Handler[T]) Handler[T] {
	if h == nil || j.Validate == nil {
		return h
	}
	return func(ctx context.Context, d *Delivery[T]) error {
		if err := j.check(d.Value); err != nil {
			return unprocessable(err)
		}
		return h(ctx, d)
	}
}

// BatchHandler is [JobType.Handler] for batches, which end before a payload that Validate rejects.
func (j JobType[T]) BatchHandler(h BatchHandler[T]) BatchHandler[T] {
	if h == nil || j.Validate == nil {
		return h
	}
	return func(ctx context.Context, batch []*Delivery[T]) error {
		for i, d := range batch {
			if err := j.check(d.Value); err != nil {
				return h.before(ctx, batch[:i], FailAt(i, unprocessable(err)))
			}
		}
		return h(ctx, batch)
	}
}
