package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/queenmq/queen/services/tests/compare/internal/probe"
	"github.com/queenmq/queen/services/tests/compare/internal/verify"
)

const (
	pushTimeout = 30 * time.Second
	// lossTimeout is how long nothing may arrive before the missing messages count as lost. It is
	// longer than a lease, because a message whose response was lost returns only after that.
	lossTimeout = Lease + 10*time.Second
	// errorDelay keeps a client from spinning on a server that rejects everything.
	errorDelay = 50 * time.Millisecond
	// Periods is the number of equal parts in which a run with retention is reported.
	Periods = 6
)

// Run is one measurement.
type Run struct {
	Load     Load
	Queue    Queue
	Servers  probe.Servers
	Ordered  bool // the system promises to deliver each partition in order
	Warmup   time.Duration
	Duration time.Duration
}

// Result holds the statistics of a run's measured window, and the checks of the whole run.
type Result struct {
	Rate float64 `json:"messages_per_second"`
	P50  float64 `json:"p50_ms"` // from the start of a push to the delivery
	P99  float64 `json:"p99_ms"`

	// Processor time in microseconds, and WAL in bytes, per delivered message.
	Postgres float64 `json:"postgres_us"`
	Servers  float64 `json:"servers_us"` // includes Postgres
	Driver   float64 `json:"driver_us"`
	WAL      float64 `json:"wal_bytes"`

	Periods []Period `json:"periods,omitempty"`

	Messages       verify.Counts `json:"messages"`
	FailedRequests int64         `json:"failed_requests"`
	FirstFailure   string        `json:"first_failure,omitempty"`
}

// Period is one part of a run with retention. Its size is that at the end.
type Period struct {
	Rate float64 `json:"messages_per_second"`
	probe.Size
}

// running is the state of a run in progress.
type running struct {
	Run
	began   time.Time
	checker *verify.Checker
	pushes  atomic.Int64

	mu           sync.Mutex              // protects the fields below
	latency      *hdrhistogram.Histogram // microseconds
	corrupt      error
	failures     int64
	firstFailure string
}

// Measure runs the warm-up and the window, and then waits for the remaining messages. It returns an
// error instead of statistics if a message was lost, changed, invented or, in an ordered system,
// delivered out of order.
func (run Run) Measure(ctx context.Context) (Result, error) {
	producers, consumers, err := run.open(ctx)
	if err != nil {
		return Result{}, err
	}
	r := &running{
		Run: run, began: time.Now(), checker: verify.NewChecker(run.Load.Partitions, run.Load.Batch),
		latency: hdrhistogram.New(1, time.Hour.Microseconds(), 3),
	}
	clients, stop := context.WithCancel(ctx)
	defer stop()
	var producing, consuming sync.WaitGroup
	for _, c := range consumers {
		consuming.Go(func() { r.consume(clients, c) })
	}
	for _, p := range producers {
		producing.Go(func() { r.produce(clients, p) })
	}
	result, err := r.window(ctx)
	if err != nil {
		stop()
	}
	producing.Wait()
	r.drain(clients)
	stop()
	consuming.Wait()
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return Result{}, err
	}
	result.Messages, result.FailedRequests, result.FirstFailure = r.checker.Counts(), r.failures, r.firstFailure
	if err := r.check(result); err != nil {
		return Result{}, err
	}
	result.P50 = float64(r.latency.ValueAtPercentile(50)) / 1000
	result.P99 = float64(r.latency.ValueAtPercentile(99)) / 1000
	return result, nil
}

func (run Run) open(ctx context.Context) (producers []Producer, consumers []Consumer, err error) {
	producers, consumers = make([]Producer, run.Load.Producers), make([]Consumer, run.Load.Consumers)
	for i := range consumers {
		if consumers[i], err = run.Queue.Consumer(ctx, i); err != nil {
			return nil, nil, fmt.Errorf("open consumer %d: %w", i, err)
		}
	}
	for i := range producers {
		if producers[i], err = run.Queue.Producer(ctx, i); err != nil {
			return nil, nil, fmt.Errorf("open producer %d: %w", i, err)
		}
	}
	return producers, consumers, nil
}

// elapsed returns the time since the start of the warm-up.
func (r *running) elapsed() time.Duration { return time.Since(r.began) }

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// sample is the progress and the resource use at one moment.
type sample struct {
	probe.Sample
	at        time.Duration
	delivered int64
}

func (r *running) sampleAt(ctx context.Context, at time.Duration) (s sample, err error) {
	sleep(ctx, at-r.elapsed())
	s.at, s.delivered = r.elapsed(), r.checker.Counts().Delivered
	s.Sample, err = r.Servers.Sample(ctx)
	return s, err
}

func (s sample) rateSince(earlier sample) float64 {
	return float64(s.delivered-earlier.delivered) / (s.at - earlier.at).Seconds()
}

// window waits for the end of the measured window and returns its throughput and costs.
func (r *running) window(ctx context.Context) (result Result, err error) {
	first, err := r.sampleAt(ctx, r.Warmup)
	if err != nil {
		return result, err
	}
	periods := time.Duration(1)
	if r.Load.Retention {
		periods = Periods
	}
	last := first
	for i := range periods {
		previous := last
		if last, err = r.sampleAt(ctx, r.Warmup+r.Duration*(i+1)/periods); err != nil {
			return result, err
		}
		if r.Load.Retention {
			size, err := r.Servers.Size(ctx)
			if err != nil {
				return result, err
			}
			result.Periods = append(result.Periods, Period{last.rateSince(previous), size})
		}
	}
	messages := float64(max(last.delivered-first.delivered, 1))
	result.Rate = last.rateSince(first)
	result.Postgres = float64((last.Postgres - first.Postgres).Microseconds()) / messages
	result.Servers = result.Postgres + float64((last.Others-first.Others).Microseconds())/messages
	result.Driver = float64((last.Driver - first.Driver).Microseconds()) / messages
	result.WAL = float64(last.WAL-first.WAL) / messages
	return result, nil
}

func (r *running) produce(ctx context.Context, p Producer) {
	payloads := make([][]byte, r.Load.Batch)
	for ctx.Err() == nil && r.elapsed() < r.Warmup+r.Duration {
		if r.checker.Counts().Missing >= int64(r.Load.Backlog) {
			sleep(ctx, time.Millisecond)
			continue
		}
		partition := int((r.pushes.Add(1) - 1) % int64(r.Load.Partitions))
		first, now := r.checker.Start(partition), int64(r.elapsed())
		for i := range payloads {
			payloads[i] = verify.Append(payloads[i][:0], verify.Message{Partition: partition, Sequence: first + int64(i), SentAt: now})
		}
		limited, cancel := context.WithTimeout(ctx, pushTimeout)
		err := p.Push(limited, partition, payloads)
		cancel()
		if err != nil {
			r.failed(ctx, "push", err)
			continue
		}
		r.checker.Accept(partition, first)
	}
}

func (r *running) consume(ctx context.Context, c Consumer) {
	for ctx.Err() == nil {
		payloads, err := c.Receive(ctx)
		if err != nil {
			r.failed(ctx, "receive", err)
		}
		if len(payloads) == 0 {
			continue
		}
		r.record(payloads)
		if err := c.Ack(ctx); err != nil {
			r.failed(ctx, "ack", err)
		}
	}
}

func (r *running) record(payloads [][]byte) {
	arrived := r.elapsed()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, payload := range payloads {
		m, err := verify.Parse(payload)
		if err != nil {
			r.corrupt = err
			continue
		}
		if sent := time.Duration(m.SentAt); r.checker.Receive(m) && sent >= r.Warmup {
			_ = r.latency.RecordValue(min(arrived-sent, time.Hour).Microseconds()) // within its range
		}
	}
}

// failed counts a failed request, unless the end of the run cancelled it.
func (r *running) failed(ctx context.Context, request string, err error) {
	if ctx.Err() != nil {
		return
	}
	r.mu.Lock()
	if r.failures++; r.failures == 1 {
		r.firstFailure = request + ": " + err.Error()
	}
	r.mu.Unlock()
	sleep(ctx, errorDelay)
}

// drain waits until every accepted message is delivered, or none has arrived for lossTimeout.
func (r *running) drain(ctx context.Context) {
	missing, since := int64(0), time.Now()
	for ctx.Err() == nil && time.Since(since) < lossTimeout {
		now := r.checker.Counts().Missing
		if now == 0 {
			return
		}
		if now != missing {
			missing, since = now, time.Now()
		}
		sleep(ctx, 10*time.Millisecond)
	}
}

// check returns the reasons why the statistics of a finished run must not be used.
func (r *running) check(result Result) error {
	problems := []error{r.corrupt}
	count := func(n int64, what string) {
		if n > 0 {
			problems = append(problems, fmt.Errorf("messages %s: %d", what, n))
		}
	}
	count(result.Messages.Missing, "lost")
	count(result.Messages.Unknown, "delivered but never sent")
	if r.Ordered {
		count(result.Messages.OutOfOrder, "out of order")
	}
	if result.Rate == 0 {
		problems = append(problems, errors.New("no message was delivered in the measured window"))
	}
	err := errors.Join(problems...)
	if err != nil && r.failures > 0 {
		return fmt.Errorf("%w; %d requests failed, the first with %s", err, r.failures, r.firstFailure)
	}
	return err
}
