package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// drainTimeouts bounds the total wait for the last messages, as a multiple of the stall timeout.
const drainTimeouts = 12

// flow is a load on brokers: producers, and consumers that pop and acknowledge every message.
type flow struct {
	shape   shape
	pushers int
	rate    float64 // messages per second offered; 0: closed loop
	// outstanding limits the unacknowledged messages of a closed loop, so that it measures the
	// slower of pushing and consuming and leaves no long backlog. 0 means no limit.
	outstanding int64
	requests    int64 // total number of pushes; 0: until stopped
	// setup marks an unmeasured load that fills the database. It retries requests that are rejected
	// with 429, and waits longer for its last messages.
	setup  bool
	status []byte // expected status of every pushed message
	// balanced simulates a load balancer that assigns each request to the next broker. Otherwise
	// each worker has its own round-robin order.
	balanced bool

	groups        int // 0: push only
	consumers     int // per group
	popBatch      int
	popPartitions int
	singleAck     bool // use /ack instead of /ack/batch

	token string // bearer token of every request; may be empty
}

// flowRun is one run of a flow.
type flowRun struct {
	flow
	load  *workload
	addrs []string
	turn  atomic.Int64 // shared round-robin counter of a balanced load
	scale scale
	push  *loadStats
	ack   *loadStats              // acknowledged messages; the latency is from due time to delivery
	pop   *hdrhistogram.Histogram // latency of pops that returned messages
}

// prepare creates a run of the flow on the brokers of a stack. The workload must have the flow's
// shape, and can be reused between runs.
func (f flow) prepare(s *stack, load *workload) *flowRun {
	if f.status == nil {
		f.status = queuedMark
	}
	return &flowRun{flow: f, load: load, addrs: s.addrs(), scale: s.testbed.scale, push: newLoadStats(), ack: newLoadStats(), pop: newHistogram()}
}

func (r *flowRun) counts() (pushed, acked int64) {
	return r.push.messages.Load(), r.ack.messages.Load() / int64(max(r.groups, 1))
}

// run pushes until stop is closed or all requests are sent, and then waits for the consumers to
// finish.
func (r *flowRun) run(ctx context.Context, stop <-chan struct{}, w *window) {
	consuming, end := context.WithCancel(ctx)
	defer end()
	wg := r.consume(consuming, w)
	pushing, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-stop:
		case <-pushing.Done():
		}
		cancel()
	}()
	drive(pushing, r.loop(), w, r.push)
	r.drain(ctx)
	end()
	wg.Wait()
}

func (r *flowRun) loop() loop {
	l := loop{workers: r.pushers, limit: r.requests, sender: r.pusher}
	if r.rate > 0 {
		l.interval = time.Duration(float64(time.Second) * float64(r.shape.Batch) / r.rate)
	}
	if r.outstanding > 0 && r.groups > 0 {
		l.ready = func() bool {
			pushed, acked := r.counts()
			return pushed-acked < r.outstanding
		}
	}
	return l
}

func (r *flowRun) client(worker int) *client {
	c := newClient(r.addrs, worker)
	if r.token != "" {
		c.header = "Authorization: Bearer " + r.token + "\r\n"
	}
	if r.balanced {
		c.next = &r.turn
	}
	return c
}

// pusher returns a sender that pushes batches and checks the status of every message.
func (r *flowRun) pusher(worker int) sender {
	c := r.client(worker)
	rng := newRand(int(time.Now().UnixNano()) + worker)
	var request []byte
	return func(ctx context.Context, n int, at time.Time) (int, error) {
		request = r.load.fill(request, n, rng, at)
		a, err := r.send(ctx, c, request, http.StatusCreated)
		if err == nil && bytes.Count(a.body, r.status) != r.shape.Batch {
			err = fmt.Errorf("push returned %d: %.200s", a.status, firstUnexpected(a.body, r.status))
		}
		return r.shape.Batch, err
	}
}

// overloadPause is how long a setup load waits before it retries after a 429.
const overloadPause = 200 * time.Millisecond

// send sends a request and expects the given status or 204. A request rejected with 429 had no
// effect, so a setup load can safely retry it.
func (r *flowRun) send(ctx context.Context, c *client, request []byte, status int) (response, error) {
	for {
		a, err := c.do(ctx, request)
		switch {
		case err != nil || a.status == status || a.status == http.StatusNoContent:
			return a, err
		case !r.setup || a.status != http.StatusTooManyRequests || !waitUntil(ctx, time.Now().Add(overloadPause)):
			return a, unexpected(request, a)
		}
	}
}

// drain waits until every pushed message is acknowledged. Messages that are missing or were
// delivered twice count as failures.
func (r *flowRun) drain(ctx context.Context) {
	if r.groups == 0 {
		return
	}
	stall, limit := r.scale.StallTimeout, drainTimeouts*r.scale.StallTimeout
	if r.setup {
		stall, limit = limit, 5*limit
	}
	deadline, seen, since := time.Now().Add(limit), int64(-1), time.Now()
	for {
		pushed, acked := r.push.messages.Load()*int64(r.groups), r.ack.messages.Load()
		if acked != seen {
			seen, since = acked, time.Now()
		}
		if acked >= pushed {
			break
		}
		if now := time.Now(); now.After(deadline) || now.Sub(since) > stall || !waitUntil(ctx, now.Add(pause)) {
			break
		}
	}
	pushed, acked := r.push.messages.Load()*int64(r.groups), r.ack.messages.Load()
	if lost := pushed - acked; lost != 0 && ctx.Err() == nil {
		r.ack.fail(fmt.Errorf("%d messages pushed, %d acknowledged", pushed, acked), max(lost, -lost))
	}
}

const groupPrefix = "group-"

func groupName(g int) string { return groupPrefix + strconv.Itoa(g) }

// popRequest builds a queue-wide pop, which is a long poll if wait is positive.
func popRequest(queue, group string, batch, partitions int, wait time.Duration, more string) []byte {
	path := fmt.Sprintf("/api/v1/pop/queue/%s?consumerGroup=%s&batch=%d&partitions=%d%s", queue, group, batch, partitions, more)
	if wait > 0 {
		path += fmt.Sprintf("&wait=true&timeout=%d", wait.Milliseconds())
	}
	return newRequest(http.MethodGet, path, "")
}

// consume starts the consumers of all groups. They run until ctx ends.
func (r *flowRun) consume(ctx context.Context, w *window) *sync.WaitGroup {
	var wg sync.WaitGroup
	for g := range r.groups {
		for i := range r.consumers {
			wg.Go(func() {
				c := &consumer{
					run: r, client: r.client(i), group: groupName(g), window: w,
					ends: newHistogram(), pops: newHistogram(),
				}
				c.pop = popRequest(r.shape.Queue, c.group, r.popBatch, r.popPartitions, r.scale.Poll, "")
				c.loop(ctx)
			})
		}
	}
	return &wg
}

// consumer is one consumer of a group.
type consumer struct {
	run      *flowRun
	client   *client
	group    string
	pop      []byte
	window   *window
	messages []message
	body     []byte
	request  []byte
	ends     *hdrhistogram.Histogram
	pops     *hdrhistogram.Histogram
}

func (c *consumer) loop(ctx context.Context) {
	defer c.client.close()
	for ctx.Err() == nil {
		if err := c.once(context.WithoutCancel(ctx)); err != nil {
			c.run.ack.fail(err, 1)
			waitUntil(ctx, time.Now().Add(afterFailure))
		}
	}
	c.run.ack.merge(c.ends)
	c.run.ack.mu.Lock()
	defer c.run.ack.mu.Unlock()
	c.run.pop.Merge(c.pops)
}

// once pops once and acknowledges all returned messages.
func (c *consumer) once(ctx context.Context) error {
	began := time.Now()
	a, err := c.run.send(ctx, c.client, c.pop, http.StatusOK)
	if err != nil || a.status == http.StatusNoContent {
		return err
	}
	arrived := time.Now()
	if c.messages, err = scanPop(c.messages[:0], a.body); err != nil {
		return err
	}
	if c.window.holds(arrived.UnixMicro()) {
		_ = c.pops.RecordValue(max(arrived.Sub(began).Microseconds(), 1))
	}
	for i := range c.messages {
		if sent := c.messages[i].sent; c.window.holds(sent) {
			_ = c.ends.RecordValue(max(arrived.UnixMicro()-sent, 1))
		}
	}
	return c.ackAll(ctx)
}

// ackAll acknowledges the popped messages. They point into the response buffer, which the next
// request overwrites, so all request bodies are built first.
func (c *consumer) ackAll(ctx context.Context) error {
	if !c.run.singleAck {
		c.body = appendAcks(c.body[:0], c.group, c.messages)
		return c.ack(ctx, "/api/v1/ack/batch", c.body, len(c.messages))
	}
	c.body = c.body[:0]
	ends := make([]int, 0, len(c.messages))
	for _, m := range c.messages {
		c.body = appendAck(c.body, c.group, m)
		ends = append(ends, len(c.body))
	}
	from := 0
	for _, end := range ends {
		if err := c.ack(ctx, "/api/v1/ack", c.body[from:end], 1); err != nil {
			return err
		}
		from = end
	}
	return nil
}

func (c *consumer) ack(ctx context.Context, path string, body []byte, n int) error {
	c.request = append(appendHead(c.request[:0], http.MethodPost, path, len(body)), body...)
	a, err := c.run.send(ctx, c.client, c.request, http.StatusOK)
	if err != nil {
		return err
	}
	good := bytes.Count(a.body, succeededMark)
	c.run.ack.requests.Add(1)
	c.run.ack.messages.Add(int64(good))
	if good != n {
		return unexpected(c.request, a)
	}
	return nil
}

func (r *flowRun) report(b *block) {
	b.push, b.end, b.pop = r.push.latency, r.ack.latency, r.pop
	b.push.Merge(r.push.unsent)
	for _, late := range r.push.unsent.Distribution() {
		if r.groups > 0 && late.Count > 0 {
			_ = b.end.RecordValues(late.To, late.Count*int64(r.shape.Batch))
		}
	}
	b.failures = r.push.failures.Load() + r.ack.failures.Load()
	if b.err = r.push.err; b.err == nil {
		b.err = r.ack.err
	}
}
