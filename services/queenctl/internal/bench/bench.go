// Package bench measures an installation with the SDK's producer and consumer.
package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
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

// Config describes the load.
type Config struct {
	// Queue is the queue to use, or empty for a random name. It is created unless it Exists, and with
	// Delete it is deleted afterwards.
	Queue                string
	Exists, Delete       bool
	Messages, Partitions int
	// Producers and Consumers count those of the SDK. Without consumers the messages stay in the queue.
	Producers, Consumers int
	// Batch is the most messages of a push or a pop, or 0 for the SDK's defaults.
	Batch int
	// Size is the length of the text in each payload.
	Size int
	// Rate limits the messages pushed per second. 0 means no limit.
	Rate int
	// Timeout limits the whole run.
	Timeout time.Duration
	// OnDone is called for each message that has passed its last stage, concurrently.
	OnDone func()
}

// Report is the result of a run.
type Report struct {
	Queue      string `json:"queue"`
	Messages   int    `json:"messages"`
	Partitions int    `json:"partitions"`
	Size       int    `json:"size"`
	// Push lasts until the broker has confirmed a message, and EndToEnd until a handler has it.
	Push     Stage `json:"push"`
	EndToEnd Stage `json:"endToEnd,omitzero"`
}

// Stage describes the messages up to one point. Latency counts from the call of the producer.
type Stage struct {
	Seconds   float64 `json:"seconds"`
	PerSecond float64 `json:"perSecond"`
	Latency   Latency `json:"latencyMs"`
}

type payload struct {
	Run    string        `json:"run"`
	Number int           `json:"number"`
	SentAt time.Duration `json:"sentAt"`
	Text   string        `json:"text"`
}

type run struct {
	Config
	// id tells the messages of this run from others. group is empty for the default group.
	id, group        string
	start            time.Time
	push, endToEnd   histogram
	pushed, consumed atomic.Int64
}

func (r *run) name() string { return "queenctl-bench-" + r.id }

// Run pushes messages to a queue and consumes them at the same time.
func Run(ctx context.Context, c *client.Client, config Config) (report Report, err error) {
	r := &run{Config: config, id: strings.ToLower(rand.Text()[:12])}
	r.Queue = cmp.Or(r.Queue, r.name())
	// The default group of an existing queue may belong to an application.
	if r.Exists && r.Consumers > 0 {
		r.group = r.name()
	}
	if err := r.checkRole(ctx, c); err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, r.cleanUp(ctx, c)) }()
	if err := r.prepare(ctx, c); err != nil {
		return report, fmt.Errorf("prepare queue %s: %w", r.Queue, err)
	}
	return r.measure(ctx, c)
}

func (r *run) measure(ctx context.Context, c *client.Client) (Report, error) {
	report := Report{Queue: r.Queue, Messages: r.Messages, Partitions: r.Partitions, Size: r.Size}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	ctx, cancel := context.WithTimeoutCause(ctx, r.Timeout, fmt.Errorf("the timeout of %s has passed", r.Timeout))
	defer cancel()

	complete := make(chan Stage, 1)
	handler := r.handler(complete)
	r.start = time.Now()
	var consuming, producing sync.WaitGroup
	for range r.Consumers {
		consuming.Go(func() { fail(r.consume(ctx, c, handler)) })
	}
	for first := range r.Producers {
		producing.Go(func() {
			if err := r.produce(ctx, c, first, fail); err != nil {
				fail(err)
			}
		})
	}
	producing.Wait()
	report.Push = r.stage(&r.push)
	if r.Consumers > 0 {
		select {
		case report.EndToEnd = <-complete:
		case <-ctx.Done():
		}
	}
	err := context.Cause(ctx)
	// A pop that is still under way would create the queue again after its deletion.
	cancel()
	consuming.Wait()
	if err != nil {
		return Report{}, fmt.Errorf("stopped with %d of %d messages pushed and %d consumed: %w", r.pushed.Load(), r.Messages, r.consumed.Load(), err)
	}
	return report, nil
}

// handler returns the handler of all consumers, which reports when it has had every message. It decodes
// payloads itself, because the SDK would make dead letters of other producers' messages.
func (r *run) handler(complete chan<- Stage) client.Handler[json.RawMessage] {
	seen := make([]atomic.Bool, r.Messages)
	return func(_ context.Context, d *client.Delivery[json.RawMessage]) error {
		var p payload
		own := json.Unmarshal(d.Value, &p) == nil && p.Run == r.id && p.Number >= 0 && p.Number < len(seen)
		// Delivery is at least once, so only the first one counts.
		if own && !seen[p.Number].Swap(true) {
			r.endToEnd.add(time.Since(r.start) - p.SentAt)
			r.OnDone()
			if r.consumed.Add(1) == int64(r.Messages) {
				complete <- r.stage(&r.endToEnd)
			}
		}
		return nil
	}
}

func (r *run) consume(ctx context.Context, c *client.Client, handler client.Handler[json.RawMessage]) error {
	consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: r.Queue, Group: r.group, Batch: r.Batch}, handler)
	if err != nil {
		return err
	}
	return consumer.Run(ctx)
}

// produce pushes one producer's share of the messages, from the number first on.
func (r *run) produce(ctx context.Context, c *client.Client, first int, fail context.CancelCauseFunc) (err error) {
	producer, err := c.NewProducer(client.ProducerConfig{MaxBatchMessages: r.Batch})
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
	for n := first; n < r.Messages; n += r.Producers {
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
		message := client.Outgoing{Queue: r.Queue, Partition: strconv.Itoa(n % r.Partitions), Payload: payload{r.id, n, sentAt, text}}
		if err := producer.Produce(ctx, message, func(_ client.PushResult, err error) {
			if err != nil {
				fail(err)
				return
			}
			r.pushed.Add(1)
			r.push.add(time.Since(r.start) - sentAt)
			if r.Consumers == 0 {
				r.OnDone()
			}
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
