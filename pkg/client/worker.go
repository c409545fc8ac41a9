package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
)

// WorkerConfig has the defaults for the [JobType.Consumer] of a worker's job types, and so names no queue, label or partition.
// Its Concurrency limits the handlers of all queues together, and its Middleware is outside that of a job type.
type WorkerConfig ConsumerConfig

// Worker runs a [Consumer] for each of several queues, with one limit on handlers and one stop. A free handler goes to the
// queue that runs the fewest, and up to a quarter of the handlers are kept for queues that run none.
type Worker struct {
	client *Client
	config WorkerConfig
	pool   *pool
	stopSteps
	done chan struct{}

	mu        sync.Mutex // protects the rest
	started   bool
	consumers []*Consumer
	err       error // of Handle
}

// NewWorker returns a worker without queues. [Handle] adds them and checks the configuration.
func NewWorker(c *Client, config WorkerConfig) *Worker {
	config.Concurrency = cmp.Or(config.Concurrency, DefaultConsumerConcurrency)
	return &Worker{client: c, config: config, pool: &pool{size: config.Concurrency}, stopSteps: newStopSteps(), done: make(chan struct{})}
}

// Handle adds a job type's queue to a worker that has not been run yet. Its error matches [ErrInvalid], and also keeps the
// worker from running.
func Handle[T any](w *Worker, job JobType[T], handler Handler[T]) error {
	return w.add(NewConsumer(w.client, w.withDefaults(job.Config()), job.Handler(handler)))
}

// HandleBatch is [Handle] for a [BatchHandler].
func HandleBatch[T any](w *Worker, job JobType[T], handler BatchHandler[T]) error {
	return w.add(NewBatchConsumer(w.client, w.withDefaults(job.Config()), job.BatchHandler(handler)))
}

func (w *Worker) withDefaults(c ConsumerConfig) ConsumerConfig {
	d := w.config
	c.Concurrency, c.Middleware = min(cmp.Or(c.Concurrency, d.Concurrency), d.Concurrency), slices.Concat(d.Middleware, c.Middleware)
	c.Group, c.Conflation, c.Batch = cmp.Or(c.Group, d.Group), c.Conflation || d.Conflation, cmp.Or(c.Batch, d.Batch)
	c.Lease, c.Wait = cmp.Or(c.Lease, d.Lease), cmp.Or(c.Wait, d.Wait)
	c.TimeSlice, c.HandlerTimeout = cmp.Or(c.TimeSlice, d.TimeSlice), cmp.Or(c.HandlerTimeout, d.HandlerTimeout)
	if c.Partition == "" {
		c.Partitions = cmp.Or(c.Partitions, d.Partitions)
	}
	if !c.FromNew && !c.FromOldest && c.From.IsZero() {
		c.FromNew, c.FromOldest, c.From = d.FromNew, d.FromOldest, d.From
	}
	if c.Backoff == nil {
		c.Backoff = d.Backoff
	}
	return c
}

func (w *Worker) add(c *Consumer, err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch d := w.config; {
	case w.started:
		return invalid("the worker has already been run; add all queues before that")
	case d.Queue+d.Namespace+d.Task+d.Partition != "":
		err = invalid("a WorkerConfig cannot have a Queue, Namespace, Task or Partition; those belong to a JobType")
	case err != nil:
	case slices.ContainsFunc(w.consumers, func(other *Consumer) bool { return other.name() == c.name() }):
		err = invalid("the worker already handles %s", c.name())
	default:
		c.share, c.stopSteps = w.pool.newShare(), w.stopSteps
		w.consumers = append(w.consumers, c)
	}
	w.err = cmp.Or(w.err, err)
	return err
}

// name says what a consumer consumes.
func (c *Consumer) name() string {
	name := fmt.Sprintf("queue %q", c.config.Queue)
	if c.config.Queue == "" {
		name = fmt.Sprintf("namespace %q and task %q", c.config.Namespace, c.config.Task)
	} else if c.config.Partition != "" {
		name += fmt.Sprintf(", partition %q", c.config.Partition)
	}
	return fmt.Sprintf("%s, group %q", name, cmp.Or(c.config.Group, QueueModeGroup))
}

// Run consumes until the worker is stopped, and returns when all handlers have returned and their results are written.
// The end of ctx acts as [Worker.Stop], so pass one from signal.NotifyContext. Handlers see its values. To limit the stop,
// call [Worker.StopAndCancel], which may leave handlers running.
//
// Run returns nil after a stop. An error that ends one of the consumers, as in [Consumer.Run], stops all and is returned.
func (w *Worker) Run(ctx context.Context) error {
	w.mu.Lock()
	again := w.started
	w.started = true
	w.mu.Unlock()
	if again {
		return invalid("the worker has already been run; make a new one")
	}
	defer close(w.done)
	defer w.stop()
	switch {
	case w.err != nil:
		return w.err
	case len(w.consumers) == 0:
		return invalid("the worker has no queue; add one with Handle")
	}
	errs := make([]error, len(w.consumers))
	var running sync.WaitGroup
	for i, c := range w.consumers {
		running.Go(func() {
			if err := c.runUntil(ctx); err != nil {
				errs[i] = fmt.Errorf("%s: %w", c.name(), err)
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// Stop is [Consumer.Stop] for all queues.
func (w *Worker) Stop(ctx context.Context) error {
	w.stop()
	w.mu.Lock()
	started := w.started
	w.mu.Unlock()
	return awaitEnd(ctx, started, w.done)
}

// StopAndCancel is [Consumer.StopAndCancel] for all queues.
func (w *Worker) StopAndCancel(ctx context.Context) error { return w.stopAndCancel(ctx, w.Stop) }

// Health makes no request and does not block.
func (w *Worker) Health() WorkerHealth {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := WorkerHealth{OK: len(w.consumers) > 0}
	if !all.OK {
		all.Reason = "the worker has no queue"
	}
	for _, c := range w.consumers {
		one := c.Health()
		if all.Running += one.Running; all.OK && !one.OK {
			all.OK, all.Reason = false, c.name()+": "+one.Reason
		}
	}
	return all
}

// ServeHealth is an http.HandlerFunc that responds with [Worker.Health], and with the status 503 unless that is OK.
func (w *Worker) ServeHealth(response http.ResponseWriter, _ *http.Request) {
	health := w.Health()
	response.Header().Set("Content-Type", "application/json")
	if !health.OK {
		response.WriteHeader(http.StatusServiceUnavailable)
	}
	_ = json.NewEncoder(response).Encode(health) // The caller may have gone.
}
