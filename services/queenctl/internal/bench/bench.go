// Package bench measures an installation with the SDK's producer and consumer.
package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// cleanupTimeout limits the deletion of the queue, which also follows an interruption.
const cleanupTimeout = time.Minute

// Config describes the load.
type Config struct {
	Messages, Partitions int
	// Size is the length of the text in each payload.
	Size int
	// Rate limits the messages pushed per second. 0 means no limit.
	Rate int
	// Timeout limits the whole run.
	Timeout time.Duration
	// OnConsumed is called for each message, concurrently.
	OnConsumed func()
}

// Report is the result of a run.
type Report struct {
	Queue      string `json:"queue"`
	Messages   int    `json:"messages"`
	Partitions int    `json:"partitions"`
	Size       int    `json:"size"`
	// Push lasts until the broker has confirmed a message, and EndToEnd until a handler has it.
	Push     Stage `json:"push"`
	EndToEnd Stage `json:"endToEnd"`
}

// Stage describes the messages up to one point. Latency counts from the call of the producer.
type Stage struct {
	Seconds   float64 `json:"seconds"`
	PerSecond float64 `json:"perSecond"`
	Latency   Latency `json:"latencyMs"`
}

type payload struct {
	Number int           `json:"number"`
	SentAt time.Duration `json:"sentAt"`
	Text   string        `json:"text"`
}

type run struct {
	Config
	queue            string
	start            time.Time
	push, endToEnd   histogram
	pushed, consumed atomic.Int64
}

// Run creates a queue, pushes and consumes its messages at the same time, and deletes it.
func Run(ctx context.Context, c *client.Client, config Config) (report Report, err error) {
	r := &run{Config: config, queue: "queenctl-bench-" + strings.ToLower(rand.Text()[:12])}
	// Deleting the queue before it exists proves that the token can clean up.
	if _, err := c.DeleteQueue(ctx, r.queue); errors.Is(err, client.ErrForbidden) {
		return report, fmt.Errorf("the test needs the role admin to delete its queue: %w", err)
	} else if err != nil {
		return report, err
	}
	defer func() {
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		if _, failure := c.DeleteQueue(cleanup, r.queue); failure != nil {
			err = errors.Join(err, fmt.Errorf("queue %s is left behind: %w", r.queue, failure))
		}
	}()
	if _, err := c.ConfigureQueue(ctx, r.queue, client.QueueOptions{}); err != nil {
		return report, fmt.Errorf("create queue %s: %w", r.queue, err)
	}
	return r.measure(ctx, c)
}

func (r *run) measure(ctx context.Context, c *client.Client) (Report, error) {
	report := Report{Queue: r.queue, Messages: r.Messages, Partitions: r.Partitions, Size: r.Size}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	ctx, cancel := context.WithTimeoutCause(ctx, r.Timeout, fmt.Errorf("the timeout of %s has passed", r.Timeout))
	defer cancel()

	seen, complete := make([]atomic.Bool, r.Messages), make(chan struct{})
	consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: r.queue}, func(_ context.Context, d *client.Delivery[payload]) error {
		// Delivery is at least once, so only the first one counts.
		if n := d.Value.Number; n < 0 || n >= len(seen) || seen[n].Swap(true) {
			return nil
		}
		r.endToEnd.add(time.Since(r.start) - d.Value.SentAt)
		r.OnConsumed()
		if r.consumed.Add(1) == int64(r.Messages) {
			report.EndToEnd = r.stage(&r.endToEnd)
			close(complete)
		}
		return nil
	})
	if err != nil {
		return Report{}, err
	}
	r.start = time.Now()
	var consuming sync.WaitGroup
	consuming.Go(func() { fail(consumer.Run(ctx)) })
	if err := r.produce(ctx, c, fail); err != nil {
		fail(err)
	}
	report.Push = r.stage(&r.push)
	select {
	case <-complete:
	case <-ctx.Done():
	}
	err = context.Cause(ctx)
	// A pop that is still under way would create the queue again after its deletion.
	cancel()
	consuming.Wait()
	if err != nil {
		return Report{}, fmt.Errorf("stopped with %d of %d messages pushed and %d consumed: %w", r.pushed.Load(), r.Messages, r.consumed.Load(), err)
	}
	return report, nil
}

func (r *run) produce(ctx context.Context, c *client.Client, fail context.CancelCauseFunc) (err error) {
	producer, err := c.NewProducer(client.ProducerConfig{})
	if err != nil {
		return err
	}
	defer func() {
		// A push that is abandoned could create the queue again, so those under way get time to end.
		const grace = 10 * time.Second
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
		defer cancel()
		err = errors.Join(err, producer.Close(closing))
	}()
	for n := range r.Messages {
		if r.Rate > 0 {
			select {
			case <-time.After(time.Until(r.start.Add(time.Duration(n) * time.Second / time.Duration(r.Rate)))):
			case <-ctx.Done():
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		text := randomText(r.Size)
		sentAt := time.Since(r.start)
		message := client.Outgoing{Queue: r.queue, Partition: strconv.Itoa(n % r.Partitions), Payload: payload{n, sentAt, text}}
		if err := producer.Produce(ctx, message, func(_ client.PushResult, err error) {
			if err != nil {
				fail(err)
				return
			}
			r.pushed.Add(1)
			r.push.add(time.Since(r.start) - sentAt)
		}); err != nil {
			return err
		}
	}
	return producer.Flush(ctx)
}

// randomText differs for each message, because the broker compresses repeated text to almost nothing.
func randomText(size int) string {
	text := make([]byte, size)
	_, _ = rand.Read(text) // never fails
	for i, b := range text {
		text[i] = 'a' + b%26
	}
	return string(text)
}

func (r *run) stage(h *histogram) Stage {
	seconds := time.Since(r.start).Seconds()
	return Stage{math.Round(seconds*1000) / 1000, math.Round(10*float64(r.Messages)/seconds) / 10, h.latency()}
}
