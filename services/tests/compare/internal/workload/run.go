package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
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
	// batchTimeout is how long each end of the window waits for a worker's next batch.
	batchTimeout = 3 * time.Second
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

	QuietP99 float64 `json:"quiet_p99_ms,omitempty"` // of the messages of Load.Quiet, which the others leave out

	// Processor time in microseconds, and WAL in bytes, per delivered message.
	Postgres float64 `json:"postgres_us"`
	Servers  float64 `json:"servers_us"` // includes Postgres
	Driver   float64 `json:"driver_us"`
	Worker   float64 `json:"worker_us,omitempty"`
	WAL      float64 `json:"wal_bytes"`

	// PostgreSQL's transactions, also those that only read, and the statements that its clients sent, per delivered message.
	Commits    float64 `json:"commits"`
	Statements float64 `json:"statements"`

	// Processor time of Queen's brokers in microseconds, per message of the whole load.
	Brokers       []float64 `json:"brokers_us,omitempty"`
	BusiestBroker float64   `json:"busiest_broker_us,omitempty"`

	Memory []int64 `json:"worker_memory_bytes,omitempty"` // resident, in each part of Load.Messages

	Periods []Period `json:"periods,omitempty"`
	Calls   []Call   `json:"calls,omitempty"` // a run of Calls has no other statistics
	Idle    IdleCost `json:"idle,omitzero"`   // neither has a run of Idle

	Messages       verify.Counts `json:"messages"`
	FailedRequests int64         `json:"failed_requests"`
	FirstFailure   string        `json:"first_failure,omitempty"`
}

// Period is one part of a run with retention. Its size and upkeep are those at the end, with the
// vacuums counted from the start of the window.
type Period struct {
	End  time.Duration `json:"end_ns"`
	Rate float64       `json:"messages_per_second"`

	// Processor time per message, as in Result.
	Postgres float64 `json:"postgres_us"`
	Servers  float64 `json:"servers_us"`
	Driver   float64 `json:"driver_us"`

	probe.Size
	probe.Upkeep
}

// running is the state of a run in progress.
type running struct {
	Run
	began    time.Time
	checker  *verify.Checker
	pushes   atomic.Int64
	counted  atomic.Bool // a run of Load.Messages has ended
	starting sync.Mutex  // gives a push the same sequences in every group

	mu           sync.Mutex              // protects the fields below
	latency      *hdrhistogram.Histogram // microseconds
	quiet        *hdrhistogram.Histogram // the same for Load.Quiet
	corrupt      error
	failures     int64
	firstFailure string
}

// Measure runs the warm-up and the window, and then waits for the remaining messages. It returns an
// error instead of statistics if a message was lost, changed, invented or, in an ordered system,
// delivered out of order.
func (run Run) Measure(ctx context.Context) (Result, error) {
	if job, ok := run.Queue.(Job); ok {
		return run.measureJob(ctx, job)
	}
	if session, ok := run.Queue.(Calls); ok {
		calls, err := session.MeasureCalls(ctx)
		return Result{Calls: calls}, err
	}
	if idle, ok := run.Queue.(Idle); ok {
		return run.measureIdle(ctx, idle)
	}
	producers, consumers, err := run.open(ctx)
	if err != nil {
		return Result{}, err
	}
	r := &running{
		Run: run, began: time.Now(), checker: verify.NewChecker(run.Load.Partitions*run.Load.groups(), run.Load.perPartition()),
		latency: hdrhistogram.New(1, time.Hour.Microseconds(), 3), quiet: hdrhistogram.New(1, time.Hour.Microseconds(), 3),
	}
	clients, stop := context.WithCancel(ctx)
	defer stop()
	var producing, consuming sync.WaitGroup
	for i, c := range consumers {
		consuming.Go(func() { r.consume(clients, c, run.Load.GroupOf(i)) })
	}
	for i, p := range producers {
		producing.Go(func() { r.produce(clients, p, i) })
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
	result.QuietP99 = float64(r.quiet.ValueAtPercentile(99)) / 1000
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
	delivered := r.checker.Counts().Delivered
	if r.Load.Worker != "" && r.Load.Messages == 0 {
		// A worker may deliver thousands at once. A window from the start of one batch to that of another
		// has an exact rate, where one of a fixed length would round it to whole batches.
		for ctx.Err() == nil && r.checker.Counts().Delivered == delivered && r.elapsed() < at+batchTimeout {
			sleep(ctx, time.Millisecond)
		}
	}
	s.at, s.delivered = r.elapsed(), delivered/int64(r.Load.groups())
	s.Sample, err = r.Servers.Sample(ctx)
	return s, err
}

// window waits for the end of the measured window and returns its throughput and costs.
func (r *running) window(ctx context.Context) (result Result, err error) {
	first, err := r.sampleAt(ctx, r.Warmup)
	if err != nil {
		return result, err
	}
	var last sample
	switch {
	case r.Load.Retention:
		result.Periods, last, err = r.periods(ctx, first)
	case r.Load.Messages > 0:
		if result.Memory, err = r.followMemory(ctx); err == nil {
			last, err = r.sampleAt(ctx, 0)
		}
	default:
		last, err = r.sampleAt(ctx, r.Warmup+r.Duration)
	}
	if err == nil {
		result.setCosts(first, last)
	}
	return result, err
}

// periods samples the window in equal parts, and also returns the last sample.
func (r *running) periods(ctx context.Context, first sample) (periods []Period, last sample, err error) {
	before, err := r.Servers.Upkeep(ctx)
	if err != nil {
		return nil, last, err
	}
	last = first
	for i := range time.Duration(Periods) {
		p, previous := Period{End: r.Duration * (i + 1) / Periods}, last
		if last, err = r.sampleAt(ctx, r.Warmup+p.End); err != nil {
			return nil, last, err
		}
		if p.Upkeep, err = r.Servers.Upkeep(ctx); err != nil {
			return nil, last, err
		}
		if p.Size, err = r.Servers.Size(ctx); err != nil {
			return nil, last, err
		}
		var costs Result
		costs.setCosts(previous, last)
		p.Rate, p.Postgres, p.Servers, p.Driver = costs.Rate, costs.Postgres, costs.Servers, costs.Driver
		p.SegmentVacuums -= before.SegmentVacuums
		p.SidecarVacuums -= before.SidecarVacuums
		periods = append(periods, p)
	}
	return periods, last, nil
}

// setCosts sets the throughput and the costs per message between two samples.
func (r *Result) setCosts(first, last sample) {
	messages := float64(max(last.delivered-first.delivered, 1))
	r.Rate = float64(last.delivered-first.delivered) / (last.at - first.at).Seconds()
	r.Postgres = float64((last.Postgres - first.Postgres).Microseconds()) / messages
	r.Servers = r.Postgres + float64((last.Others-first.Others).Microseconds())/messages
	r.Driver = float64((last.Driver - first.Driver).Microseconds()) / messages
	r.Worker = float64((last.Worker - first.Worker).Microseconds()) / messages
	r.WAL = float64(last.WAL-first.WAL) / messages
	r.Commits, r.Statements = float64(last.Commits-first.Commits)/messages, float64(last.Statements-first.Statements)/messages
	for i := range last.Brokers {
		cost := float64((last.Brokers[i] - first.Brokers[i]).Microseconds()) / messages
		r.Brokers, r.BusiestBroker = append(r.Brokers, cost), max(r.BusiestBroker, cost)
	}
}

// schedule returns the time at which a producer's next push is due, which is number n of the run.
type schedule func(n int) time.Duration

// schedule returns the schedule of a producer in an open loop.
func (l Load) schedule(producer int) schedule {
	interval := float64(l.Batch) * float64(time.Second) / float64(l.Rate)
	if !l.Random {
		return func(n int) time.Duration { return time.Duration(float64(n) * interval) }
	}
	// The seed is fixed, so that both sides of a ratio get the same bursts.
	random := rand.New(rand.NewPCG(uint64(producer), uint64(producer)))
	var due time.Duration
	return func(int) time.Duration {
		due += time.Duration(random.ExpFloat64() * interval * float64(l.Producers))
		return due
	}
}

// firstPartition returns the partition at which push number n starts. Pushes take the partitions in turn.
// Independent producers choose the queue at random, or the messages of each would be evenly spaced.
func (l Load) firstPartition(n int, quiet bool) int {
	first := n * (l.Batch / l.perPartition())
	switch {
	case quiet:
		first = first*l.Queues + 1
	case l.Quiet > 0:
		first = first % l.Hot * l.Queues
	case l.Random && l.Queues > 1:
		first = first*l.Queues + rand.New(rand.NewPCG(uint64(n), 0)).IntN(l.Queues)
	}
	return first % l.Partitions
}

// awaitTurn waits until push number n is due, and returns the time from which its latency counts. At
// a fixed rate that is the planned time, so a slow response counts against the pushes that it delays.
func (r *running) awaitTurn(ctx context.Context, own Load, next schedule, n int) time.Duration {
	if own.Rate > 0 {
		due := next(n)
		sleep(ctx, min(due, r.Warmup+r.Duration)-r.elapsed())
		return due
	}
	if r.Load.Pause > 0 {
		sleep(ctx, rand.N(r.Load.Pause))
	}
	return r.elapsed()
}

func (r *running) produce(ctx context.Context, p Producer, number int) {
	own, quiet := r.Load.ofProducer(number)
	next := own.schedule(number)
	payloads, size := make([][]byte, r.Load.Batch), cmp.Or(r.Load.Bytes, verify.PayloadSize)
	each := r.Load.perPartition()
	firsts := make([]verify.Message, r.Load.Batch/each) // of each partition of a push
	for end := r.Warmup + r.Duration; ctx.Err() == nil && r.elapsed() < end && !r.counted.Load(); {
		if r.checker.Counts().Missing >= int64(own.Backlog*own.groups()) {
			sleep(ctx, time.Millisecond)
			continue
		}
		n := int(r.pushes.Add(1) - 1)
		sent := r.awaitTurn(ctx, own, next, n)
		if sent >= end {
			return
		}
		first := r.Load.firstPartition(n, quiet)
		for i := range firsts {
			partition := (first + i) % r.Load.Partitions
			firsts[i] = verify.Message{Partition: partition, Sequence: r.start(partition), SentAt: int64(sent + r.Load.Delay)}
		}
		for i := range payloads {
			m := firsts[i/each]
			m.Sequence += int64(i % each)
			payloads[i] = verify.Append(payloads[i][:0], m, size)
		}
		limited, cancel := context.WithTimeout(ctx, pushTimeout)
		err := p.Push(limited, firsts[0].Partition, payloads)
		cancel()
		if err != nil {
			r.failed(ctx, "push", err)
			continue
		}
		if r.Load.Consumers == 0 {
			r.record(payloads, 0)
		}
		for _, m := range firsts {
			for group := range r.Load.groups() {
				r.checker.Accept(r.Load.checked(m.Partition, group), m.Sequence)
			}
		}
	}
}

// start reserves the sequences of a push, and returns the first.
func (r *running) start(partition int) (first int64) {
	r.starting.Lock()
	defer r.starting.Unlock()
	for group := range r.Load.groups() {
		first = r.checker.Start(r.Load.checked(partition, group))
	}
	return first
}

func (r *running) consume(ctx context.Context, c Consumer, group int) {
	for ctx.Err() == nil {
		payloads, err := c.Receive(ctx)
		if err != nil {
			r.failed(ctx, "receive", err)
		}
		if len(payloads) == 0 {
			continue
		}
		r.record(payloads, group)
		if err := c.Ack(ctx); err != nil {
			r.failed(ctx, "ack", err)
		}
	}
}

func (r *running) record(payloads [][]byte, group int) {
	arrived := r.elapsed()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, payload := range payloads {
		m, err := verify.Parse(payload)
		if err != nil {
			r.corrupt = err
			continue
		}
		latency := r.latency
		if r.Load.Quiet > 0 && r.Load.QueueOf(m.Partition) == 1 {
			latency = r.quiet
		}
		m.Partition = r.Load.checked(m.Partition, group)
		if sent := time.Duration(m.SentAt); r.checker.Receive(m) && sent >= r.Warmup {
			_ = latency.RecordValue(min(arrived-sent, time.Hour).Microseconds()) // within its range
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
