package client

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

const (
	// The default of [ConsumerConfig.Backoff].
	firstSafeBackoff = time.Second
	maxSafeBackoff   = 5 * time.Minute
	// A consumer remembers for queueDelayTTL whether a queue has a retry delay, and waits for
	// queueDelayTimeout to find out. After an error it asks again before a message has used its retries.
	queueDelayTTL     = 10 * time.Second
	queueDelayTimeout = 10 * time.Second
	queueDelayRetry   = 500 * time.Millisecond
)

// Consume runs a consumer until SIGINT, SIGTERM or the end of ctx. It then lets running handlers
// finish, hands back the other messages and returns nil. A second signal acts as [Consumer.StopAndCancel]
// with 5 seconds, and a third has its usual effect. Other errors are those of [NewConsumer] and [Consumer.Run].
func Consume[T any](ctx context.Context, c *Client, config ConsumerConfig, handler Handler[T]) error {
	consumer, err := NewConsumer(c, config, handler)
	if err != nil {
		return err
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	var listening sync.WaitGroup
	defer listening.Wait()
	listening.Go(func() {
		for _, step := range []func(){consumer.stop, consumer.cancel} {
			select {
			case <-signals:
				step()
			case <-consumer.done:
			}
		}
		signal.Stop(signals)
		select {
		case <-time.After(stopGrace):
			consumer.abandon()
		case <-consumer.done:
		}
	})
	return consumer.runUntil(ctx)
}

// queueDelays remembers which queues have a retryDelay. A nil one says that none has.
type queueDelays struct {
	mu     sync.Mutex // protects queues, and is held while a broker is asked
	queues map[string]queueDelay
}

type queueDelay struct {
	active bool
	until  time.Time
}

// active keeps its last answer for a queue if the broker gives none.
func (d *queueDelays) active(ctx context.Context, c *Client, queue string) bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	known := d.queues[queue]
	if time.Now().Before(known.until) {
		return known.active
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queueDelayTimeout)
	defer cancel()
	if q, err := c.Queue(ctx, queue); err == nil {
		known = queueDelay{q.Options.RetryDelay != nil && *q.Options.RetryDelay > 0, time.Now().Add(queueDelayTTL)}
	} else {
		known.until = time.Now().Add(queueDelayRetry)
	}
	d.queues[queue] = known
	return known.active
}
