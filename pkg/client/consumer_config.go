package client

import (
	"cmp"
	"slices"
	"time"
)

// The defaults of [ConsumerConfig].
const (
	DefaultConsumerConcurrency = 64
	DefaultConsumerBatch       = 500
	DefaultConsumerPartitions  = 64
	DefaultConsumerLease       = time.Minute
	DefaultConsumerWait        = time.Second
	DefaultConsumerTimeSlice   = time.Second
)

// ConsumerConfig configures a [Consumer]. Only Queue, or else a label, is required.
type ConsumerConfig struct {
	// Queue is the queue to consume. Without it, Namespace and Task select queues by their labels.
	Queue, Namespace, Task string
	// Partition restricts the consumer to one partition of Queue.
	Partition string
	// Group is the consumer group. Empty means the queue's default group.
	Group string
	// FromNew starts a new group at the messages pushed from now on, FromOldest at the oldest message,
	// and From at a time. None of them moves an existing group.
	FromNew, FromOldest bool
	From                time.Time
	// Conflation delivers only the newest message of each partition. It needs a Group. If the group
	// exists without conflation, the consumer logs a warning and gets every message.
	Conflation bool

	// Concurrency is the most handlers that run at once, each on another partition or an unordered message. The
	// default is DefaultConsumerConcurrency.
	Concurrency int
	// Batch is the most messages of one pop. The default is DefaultConsumerBatch.
	Batch int
	// Partitions is the most partitions of one pop. The default is DefaultConsumerPartitions, or
	// Concurrency if that is smaller, and more for unordered messages if there are many handlers.
	// Those that get no handler within a second are handed back.
	Partitions int
	// Lease is how long the partitions of a consumer that has crashed stay blocked. It replaces the
	// queue's leaseTime and is rounded up to seconds. It does not limit a handler, because the
	// consumer renews it, but a handler that takes longer is logged. The default is DefaultConsumerLease.
	Lease time.Duration
	// Wait is how long one pop waits for messages. A stop takes up to this long, because a pop that
	// was interrupted could leave its messages leased. The default is DefaultConsumerWait.
	Wait time.Duration
	// Middleware wraps the handler, the first one outermost.
	Middleware []Middleware

	// TimeSlice is how long a partition keeps its handler while none is free. After that, the running call
	// finishes and the rest of its messages are handed back. The default is DefaultConsumerTimeSlice.
	TimeSlice time.Duration
	// HandlerTimeout ends the context of a handler with the cause [ErrHandlerTimeout], and an error then uses
	// a retry. A handler that does not return within the same time again, or 5 seconds at most, has failed
	// too. It is left running while its partition goes on, and no longer counts towards Concurrency. Zero means no limit.
	HandlerTimeout time.Duration
	// Backoff returns how long a partition waits after the given [Message.Attempt] has failed; see
	// [ExponentialBackoff]. If it returns zero, the queue's retryDelay applies. The default is the queue's
	// retryDelay if it has one, and otherwise a second, doubling up to 5 minutes.
	Backoff func(attempt int) time.Duration

	// queueOptions come from a [JobType].
	queueOptions *QueueOptions
}

// popOptions checks the configuration, whose Concurrency must be filled in, and returns its pop.
func (c ConsumerConfig) popOptions() (PopOptions, error) {
	switch {
	case min(c.Concurrency, c.Batch, c.Partitions) < 0 || min(c.Lease, c.Wait) < 0:
		return PopOptions{}, invalid("the Concurrency, Batch, Partitions, Lease and Wait of a consumer must be positive, or zero for the default")
	case min(c.TimeSlice, c.HandlerTimeout) < 0:
		return PopOptions{}, invalid("the TimeSlice and HandlerTimeout of a consumer must be positive, or zero for the default")
	case c.Partition != "" && c.Partitions > 1:
		return PopOptions{}, invalid("a consumer of one Partition cannot claim %d Partitions", c.Partitions)
	case c.Conflation && c.Group == "":
		return PopOptions{}, invalid("a consumer with Conflation needs a Group")
	case c.queueOptions != nil && c.Queue == "":
		return PopOptions{}, invalid("a job type with QueueOptions needs a Queue")
	case slices.ContainsFunc(c.Middleware, func(m Middleware) bool { return m == nil }):
		return PopOptions{}, invalid("the Middleware of a consumer must not contain nil")
	}
	options := PopOptions{
		Queue: c.Queue, Namespace: c.Namespace, Task: c.Task, Partition: c.Partition, Group: c.Group,
		FromNew: c.FromNew, FromOldest: c.FromOldest, From: c.From, Conflation: c.Conflation, concurrent: true,
		Batch: cmp.Or(c.Batch, DefaultConsumerBatch),
		Wait:  cmp.Or(c.Wait, DefaultConsumerWait),
		Lease: time.Duration(roundUp(cmp.Or(c.Lease, DefaultConsumerLease), time.Second)) * time.Second,
	}
	if c.Partition == "" {
		options.Partitions = cmp.Or(c.Partitions, min(c.Concurrency, DefaultConsumerPartitions))
	}
	return options, options.check()
}
