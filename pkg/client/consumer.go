package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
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

// Consumer calls a [Handler] or a [BatchHandler] for the messages of a queue: partitions in parallel, and
// each in order. Unordered messages run in parallel also within a partition. It renews its leases, and waits out any
// outage of the brokers or the database. Delivery is at least once.
type Consumer struct {
	client  *Client
	options PopOptions
	config  ConsumerConfig
	log     *slog.Logger
	// handle gets the first message of a batch if batches is set.
	handle  MessageHandler
	batches bool
	// delays is set if a queue's retryDelay comes before config.Backoff.
	delays *queueDelays

	// handlerSlots and ackSlots are semaphores for running handlers and ack requests.
	handlerSlots, ackSlots chan struct{}
	// share is its part of a worker's handlers, or nil. running counts the calls of the handler.
	share   *share
	running atomic.Int64
	contact contact
	// busy wakes one of the pollers that rest while the queue is empty.
	busy chan struct{}
	// conflictLogged limits the warning about the group's conflation setting to one.
	conflictLogged sync.Once
	// handling counts the pollers and the claims, and writing the goroutines of leases.
	handling, writing sync.WaitGroup

	// allBusyAt is when a time slice last ended while no handler was free.
	allBusyAt atomic.Pointer[time.Time]
	// limit is set when a partition is handed back after its time slice.
	limit atomic.Pointer[batchLimit]
	// probation is how many claims must be quick before pops ask for more partitions than there are free handlers.
	probation atomic.Int64
	// rateLimited reports that the last messages counted against a rate limit.
	rateLimited atomic.Bool
	ranges      rangeSizer
	// unchecked reports that the last check of leases was rejected.
	unchecked atomic.Bool
	// gate lets a suspect run alone in its queue, and crashes in the process. isolating is the time that this has taken so far.
	gate      *gate
	crashes   *processGate
	isolating atomic.Int64

	stopSteps
	// until is nil, or a context whose end begins a stop.
	until   context.Context //nolint:containedctx // see stopped
	started atomic.Bool
	done    chan struct{}

	mu     sync.Mutex            // protects claims and err
	claims map[claimKey][]*claim // the unfinished claims, oldest first
	err    error                 // what ended the consumer
}

// NewConsumer checks the configuration and returns a consumer, which [Consumer.Run] starts. With
// json.RawMessage as T, the handler gets payloads byte for byte.
func NewConsumer[T any](c *Client, config ConsumerConfig, handler Handler[T]) (*Consumer, error) {
	return newConsumer(c, config, handler == nil, handler.handle)
}

// NewBatchConsumer is [NewConsumer] for a handler that takes a partition's messages of one pop together.
func NewBatchConsumer[T any](c *Client, config ConsumerConfig, handler BatchHandler[T]) (*Consumer, error) {
	consumer, err := newConsumer(c, config, handler == nil, handler.handle)
	if err == nil {
		consumer.batches = true
	}
	return consumer, err
}

func newConsumer(c *Client, config ConsumerConfig, noHandler bool, handle MessageHandler) (*Consumer, error) {
	if c == nil || noHandler {
		return nil, invalid("a consumer needs a client and a handler")
	}
	config.TimeSlice = cmp.Or(config.TimeSlice, DefaultConsumerTimeSlice)
	config.Concurrency = cmp.Or(config.Concurrency, DefaultConsumerConcurrency)
	options, err := config.popOptions()
	if err != nil {
		return nil, err
	}
	consumer := &Consumer{
		client: c, options: options, config: config, gate: newGate(), crashes: thisProcess, handle: wrap(config.Middleware, handle),
		log:          c.log.With("queue", config.Queue, "group", config.Group),
		handlerSlots: make(chan struct{}, config.Concurrency), ackSlots: make(chan struct{}, maxAckRequests),
		busy: make(chan struct{}), done: make(chan struct{}), claims: map[claimKey][]*claim{}, stopSteps: newStopSteps(),
	}
	if config.Backoff == nil {
		consumer.config.Backoff = ExponentialBackoff(firstSafeBackoff, maxSafeBackoff)
		consumer.delays = &queueDelays{queues: map[string]queueDelay{}}
	}
	return consumer, nil
}

// Run consumes until the consumer is stopped, and returns when all handlers have returned and their
// results are written. The end of ctx acts as [Consumer.StopAndCancel], and handlers see its values.
//
// Run returns nil after a stop. A broker's error that is not [Temporary] stops the consumer as [Consumer.Stop]
// does, and is returned. Once a pop has been accepted, a 401 or 403 does so only after [MaxRejectionTime].
// A consumer runs only once.
func (c *Consumer) Run(ctx context.Context) error {
	if c.started.Swap(true) {
		return invalid("the consumer has already been run; make a new one")
	}
	defer close(c.done)
	handlers, cancelHandlers := context.WithCancel(context.WithValue(ctx, clientKey{}, c.client))
	ctx = context.WithValue(ctx, contactKey{}, &c.contact)
	defer cancelHandlers()
	defer context.AfterFunc(c.cancelling, cancelHandlers)()
	defer context.AfterFunc(handlers, c.stop)()
	pops, cancelPops := outlive(ctx, c.stopping, c.options.Wait+stopGrace)
	defer cancelPops()
	finished, finish := context.WithCancel(context.Background())
	defer finish()
	writes, cancelWrites := outlive(ctx, finished, stopGrace)
	defer cancelWrites()

	c.configureQueue(pops)
	pollers := min(max(cap(c.handlerSlots)/handlersPerPoller, 1), maxPollers)
	for i := range pollers {
		c.handling.Go(func() { c.poll(contexts{pops, handlers, writes}, i == 0) })
	}
	watching, stopWatching := context.WithCancel(writes)
	c.writing.Go(func() { c.watch(watching) })
	c.handling.Wait()
	stopWatching()
	// Without a cancellation, acks are repeated for as long as their leases last.
	defer context.AfterFunc(handlers, finish)()
	c.writing.Wait()

	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// runUntil is Run with a graceful stop at the end of ctx.
func (c *Consumer) runUntil(ctx context.Context) error {
	if c.until = ctx; ctx.Err() != nil {
		c.stop()
	}
	defer context.AfterFunc(ctx, c.stop)()
	return c.Run(context.WithoutCancel(ctx))
}

// stopped reports whether a stop has begun. A handler that uses the same context can fail before stop has been called.
func (c *Consumer) stopped() bool {
	return c.stopping.Err() != nil || c.until != nil && c.until.Err() != nil
}

// configureQueue merges the options of a job type into its queue, and waits out an outage.
func (c *Consumer) configureQueue(ctx context.Context) {
	for failures := 1; c.config.queueOptions != nil && !c.stopped(); failures++ {
		_, err := c.client.ConfigureQueue(ctx, c.config.Queue, *c.config.queueOptions)
		if err == nil || ctx.Err() != nil {
			return
		}
		c.backOff(ctx, "configure the queue", failures, err)
	}
}

// backOff waits before a request is repeated, or else stops the consumer.
func (c *Consumer) backOff(ctx context.Context, request string, failures int, err error) {
	if c.contact.fatal(err) {
		c.fail(fmt.Errorf("%s: %w", request, err))
		return
	}
	c.log.WarnContext(ctx, "queen: a request failed and will be repeated", "request", request, "error", err)
	sleep(c.stopping, backoff(failures, err))
}

// Stop is the first step of a stop. The consumer pops no more, lets running handlers finish, writes
// their results, and hands back the messages that it has not begun. An error uses no retry from now on.
// Stop returns when all that is done, or with the error of ctx, in which case the stop goes on. A handler must not wait for it.
func (c *Consumer) Stop(ctx context.Context) error {
	c.stop()
	return awaitEnd(ctx, c.started.Load(), c.done)
}

// StopAndCancel is the second step: it is [Consumer.Stop], and also cancels the contexts of running
// handlers. Their results are still written.
//
// Handlers have until the end of ctx to return, and at least a second. Those that still run then are left running, and
// Run returns without them. Their messages return when the lease would have ended, which counts as neither a retry nor a
// crash. StopAndCancel waits up to a further second until that is written, and returns the error of ctx.
func (c *Consumer) StopAndCancel(ctx context.Context) error { return c.stopAndCancel(ctx, c.Stop) }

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
