package client

import (
	"cmp"
	"context"
	"errors"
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
// each in order. It renews its leases, and waits out any outage of the brokers or the database. Delivery
// is at least once.
type Consumer struct {
	client  *Client
	options PopOptions
	config  ConsumerConfig
	log     *slog.Logger
	// handle gets one message, unless batches is set.
	handle  func(context.Context, []Message) error
	batches bool
	// delays is set if a queue's retryDelay comes before config.Backoff.
	delays *queueDelays

	// handlerSlots and ackSlots are semaphores for running handlers and ack requests.
	handlerSlots, ackSlots chan struct{}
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
	// rateLimited reports that the last messages counted against a rate limit.
	rateLimited atomic.Bool
	// unchecked reports that the last check of leases was rejected.
	unchecked atomic.Bool
	// gate lets a suspect run alone, and isolating is the time that this has taken so far.
	gate      *gate
	isolating atomic.Int64

	// stopping and cancelling end with the first and the second step of a stop.
	stopping, cancelling context.Context
	stop, cancel         context.CancelFunc
	started              atomic.Bool
	done                 chan struct{}

	mu     sync.Mutex          // protects claims and err
	claims map[string][]*claim // the unfinished claims of each partition id, oldest first
	err    error               // what ended the consumer
}

// NewConsumer checks the configuration and returns a consumer, which [Consumer.Run] starts. With
// json.RawMessage as T, the handler gets payloads byte for byte.
func NewConsumer[T any](c *Client, config ConsumerConfig, handler Handler[T]) (*Consumer, error) {
	if c == nil || handler == nil {
		return nil, invalid("a consumer needs a client and a handler")
	}
	consumer, err := newConsumer(c, config)
	if err != nil {
		return nil, err
	}
	handle := handler.Wrap(config.Middleware...)
	consumer.handle = func(ctx context.Context, messages []Message) error { return handle(ctx, &messages[0]) }
	return consumer, nil
}

// NewBatchConsumer is [NewConsumer] for a handler that takes a partition's messages of one pop together.
func NewBatchConsumer[T any](c *Client, config ConsumerConfig, handler BatchHandler[T]) (*Consumer, error) {
	switch {
	case c == nil || handler == nil:
		return nil, invalid("a consumer needs a client and a handler")
	case len(config.Middleware) > 0:
		return nil, invalid("a batch consumer cannot have Middleware, which wraps single messages; wrap the BatchHandler instead")
	}
	consumer, err := newConsumer(c, config)
	if err != nil {
		return nil, err
	}
	consumer.handle, consumer.batches = handler.handle, true
	return consumer, nil
}

// newConsumer returns a consumer without a handler.
func newConsumer(c *Client, config ConsumerConfig) (*Consumer, error) {
	config.TimeSlice = cmp.Or(config.TimeSlice, DefaultConsumerTimeSlice)
	config.Concurrency = cmp.Or(config.Concurrency, DefaultConsumerConcurrency)
	options, err := config.popOptions()
	if err != nil {
		return nil, err
	}
	consumer := &Consumer{
		client: c, options: options, config: config, gate: processGate,
		log:          c.log.With("queue", config.Queue, "group", config.Group),
		handlerSlots: make(chan struct{}, config.Concurrency), ackSlots: make(chan struct{}, maxAckRequests),
		busy: make(chan struct{}), done: make(chan struct{}), claims: map[string][]*claim{},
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
