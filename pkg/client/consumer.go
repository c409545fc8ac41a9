package client

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// The defaults of [ConsumerConfig].
const (
	DefaultConsumerConcurrency = 64
	DefaultConsumerBatch       = 500
	DefaultConsumerPartitions  = 64
	DefaultConsumerLease       = time.Minute
	DefaultConsumerWait        = time.Second
)

const (
	// A consumer has one pop under way for every handlersPerPoller handlers, up to maxPollers.
	handlersPerPoller = 16
	maxPollers        = 8
	// maxAckRequests limits the ack requests under way.
	maxAckRequests = 16
	// stopGrace is how long a consumer that stops waits for a broker that does not respond: for
	// the last pops, and after a cancellation also for the last acks.
	stopGrace = 5 * time.Second
)

// ErrConflation ends a consumer that asks for conflation from a broker that ignores it.
var ErrConflation = errors.New("the broker does not support conflation; upgrade it")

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

	// Concurrency is the most handlers that run at once, each on another partition. The default is
	// DefaultConsumerConcurrency.
	Concurrency int
	// Batch is the most messages of one pop. The default is DefaultConsumerBatch.
	Batch int
	// Partitions is the most partitions of one pop. The default is DefaultConsumerPartitions, or
	// Concurrency if that is smaller.
	Partitions int
	// Lease is how long the partitions of a consumer that has crashed stay blocked. It replaces the
	// queue's leaseTime and is rounded up to seconds. It does not limit a handler, because the
	// consumer renews it. The default is DefaultConsumerLease.
	Lease time.Duration
	// Wait is how long one pop waits for messages. A stop takes up to this long, because a pop that
	// was interrupted could leave its messages leased. The default is DefaultConsumerWait.
	Wait time.Duration
	// Middleware wraps the handler, the first one outermost.
	Middleware []Middleware
}

// popOptions checks the configuration, whose Concurrency must be filled in, and returns its pop.
func (c ConsumerConfig) popOptions() (PopOptions, error) {
	switch {
	case min(c.Concurrency, c.Batch, c.Partitions) < 0 || min(c.Lease, c.Wait) < 0:
		return PopOptions{}, invalid("the Concurrency, Batch, Partitions, Lease and Wait of a consumer must be positive, or zero for the default")
	case c.Partition != "" && c.Partitions > 1:
		return PopOptions{}, invalid("a consumer of one Partition cannot claim %d Partitions", c.Partitions)
	case c.Conflation && c.Group == "":
		return PopOptions{}, invalid("a consumer with Conflation needs a Group")
	case slices.ContainsFunc(c.Middleware, func(m Middleware) bool { return m == nil }):
		return PopOptions{}, invalid("the Middleware of a consumer must not contain nil")
	}
	options := PopOptions{
		Queue: c.Queue, Namespace: c.Namespace, Task: c.Task, Partition: c.Partition, Group: c.Group,
		FromNew: c.FromNew, FromOldest: c.FromOldest, From: c.From, Conflation: c.Conflation,
		Batch: cmp.Or(c.Batch, DefaultConsumerBatch),
		Wait:  cmp.Or(c.Wait, DefaultConsumerWait),
		Lease: time.Duration(roundUp(cmp.Or(c.Lease, DefaultConsumerLease), time.Second)) * time.Second,
	}
	if c.Partition == "" {
		options.Partitions = cmp.Or(c.Partitions, min(c.Concurrency, DefaultConsumerPartitions))
	}
	return options, options.check()
}

// Consumer calls a [Handler] for the messages of a queue: partitions in parallel, and each in order.
// It renews its leases, and waits out any outage of the brokers or the database. Delivery is at
// least once.
type Consumer struct {
	client  *Client
	options PopOptions
	handle  MessageHandler
	log     *slog.Logger

	// handlerSlots and ackSlots are semaphores for running handlers and ack requests.
	handlerSlots, ackSlots chan struct{}
	// busy wakes one of the pollers that rest while the queue is empty.
	busy chan struct{}
	// conflictLogged limits the warning about the group's conflation setting to one.
	conflictLogged sync.Once
	// handling counts the pollers and the claims, and writing the goroutines of leases.
	handling, writing sync.WaitGroup

	// stopping and cancelling end with the first and the second step of a stop.
	stopping, cancelling context.Context
	stop, cancel         context.CancelFunc
	started              atomic.Bool
	done                 chan struct{}

	mu     sync.Mutex        // protects claims and err
	claims map[string]*claim // the latest unfinished claim of each partition id
	err    error             // what ended the consumer
}

// NewConsumer checks the configuration and returns a consumer, which [Consumer.Run] starts. With
// json.RawMessage as T, the handler gets payloads byte for byte.
func NewConsumer[T any](c *Client, config ConsumerConfig, handler Handler[T]) (*Consumer, error) {
	if c == nil || handler == nil {
		return nil, invalid("a consumer needs a client and a handler")
	}
	config.Concurrency = cmp.Or(config.Concurrency, DefaultConsumerConcurrency)
	options, err := config.popOptions()
	if err != nil {
		return nil, err
	}
	consumer := &Consumer{
		client: c, options: options, handle: handler.Wrap(config.Middleware...),
		log:          c.log.With("queue", config.Queue, "group", config.Group),
		handlerSlots: make(chan struct{}, config.Concurrency), ackSlots: make(chan struct{}, maxAckRequests),
		busy: make(chan struct{}), done: make(chan struct{}), claims: map[string]*claim{},
	}
	consumer.stopping, consumer.stop = context.WithCancel(context.Background())
	consumer.cancelling, consumer.cancel = context.WithCancel(context.Background())
	return consumer, nil
}

// Run consumes until the consumer is stopped, and returns when all handlers have returned and their
// results are written. The end of ctx acts as [Consumer.StopAndCancel], and handlers see its values.
//
// Run returns nil after a stop. An error that is not [Temporary], such as a rejected token, stops
// the consumer as [Consumer.Stop] does, and is returned. A consumer runs only once.
func (c *Consumer) Run(ctx context.Context) error {
	if c.started.Swap(true) {
		return invalid("the consumer has already been run; make a new one")
	}
	defer close(c.done)
	handlers, cancelHandlers := context.WithCancel(ctx)
	defer cancelHandlers()
	defer context.AfterFunc(c.cancelling, cancelHandlers)()
	defer context.AfterFunc(handlers, c.stop)()
	pops, cancelPops := outlive(ctx, c.stopping, c.options.Wait+stopGrace)
	defer cancelPops()
	finished, finish := context.WithCancel(context.Background())
	defer finish()
	writes, cancelWrites := outlive(ctx, finished, stopGrace)
	defer cancelWrites()

	pollers := min(max(cap(c.handlerSlots)/handlersPerPoller, 1), maxPollers)
	for i := range pollers {
		c.handling.Go(func() { c.poll(contexts{pops, handlers, writes}, i == 0) })
	}
	c.handling.Wait()
	// Without a cancellation, acks are repeated for as long as their leases last.
	defer context.AfterFunc(handlers, finish)()
	c.writing.Wait()

	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Stop is the first step of a stop. The consumer pops no more, lets running handlers finish, writes
// their results, and hands back the messages that it has not begun. Stop returns when that is done,
// or with the error of ctx, in which case the stop goes on. A handler must not wait for it.
func (c *Consumer) Stop(ctx context.Context) error {
	c.stop()
	if !c.started.Load() {
		return nil
	}
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// StopAndCancel is the second step: it is [Consumer.Stop], and also cancels the contexts of running
// handlers. Their results are still written, and those that return an error use no retry.
func (c *Consumer) StopAndCancel(ctx context.Context) error {
	c.stop()
	c.cancel()
	return c.Stop(ctx)
}

// fail stops the consumer. Run returns the first such error.
func (c *Consumer) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = err
	}
	c.stop()
}

// contexts are the contexts of one run, which end at different steps of a stop.
type contexts struct{ pops, handlers, writes context.Context }

// outlive returns a context with the values of parent that ends a while after trigger has ended.
func outlive(parent, trigger context.Context, while time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	var timer sync.WaitGroup
	timer.Go(func() {
		select {
		case <-trigger.Done():
			sleep(ctx, while)
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel()
		timer.Wait()
	}
}
