package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	holdsQueue = "holds"
	failers    = 4   // consumers that fail messages during the setup
	idlePops   = 100 // parked pops whose queries are counted
	// idleSpan is the length of that count in seconds. Every background job of the broker and of
	// PostgreSQL runs a whole number of times in it.
	idleSpan = 60
	// idleQueriesLimit allows for PostgreSQL's statistics, which lag by up to a second at each end.
	idleQueriesLimit = 1.05
)

// runHolds compares a queue of active partitions with two in which many more partitions wait for a
// retry or are halted. Each queue has its own broker and database.
func runHolds(ctx context.Context, b *bench, out *outcome) error {
	f := flow{
		shape:   shape{Queue: holdsQueue, Batch: 10, Partitions: idleActive},
		pushers: 16, outstanding: 10_000,
		groups: 1, consumers: 8, popBatch: 100, popPartitions: 10,
	}
	names := []string{"alone", "waiting", "halted"}
	options := []string{"", `{"retryDelay":3600000,"retryMaxDelay":3600000}`, `{"retryLimit":0,"onExhausted":"halt"}`}
	return b.testbed.withStacks(ctx, []stackSpec{brokerSpec(1), brokerSpec(1), brokerSpec(1)}, func(stacks []*stack) error {
		var sides []side
		for i, s := range stacks {
			if options[i] != "" {
				if err := s.holdPartitions(ctx, options[i], b.scale.Partitions); err != nil {
					return err
				}
			}
			if err := s.makePartitions(ctx, holdsQueue, idleActive); err != nil {
				return err
			}
			sides = append(sides, side{names[i], s, f})
		}
		got, err := b.compare(ctx, sides...)
		if err != nil {
			return err
		}
		queries, err := b.idleQueries(ctx, stacks, holdsQueue)
		if err != nil {
			return err
		}
		out.addFailures(got...)
		for i := 1; i < len(stacks); i++ {
			out.add("throughput, "+names[i]+"/alone", "", ratios(got[i], got[0], block.ackRate), atLeast(0.9))
			out.add("queries of idle pops, "+names[i]+"/alone", "", []float64{queries[i] / queries[0]}, atMost(idleQueriesLimit))
		}
		for i, name := range names {
			out.addInfo("throughput, "+name, "msg/s", each(got[i], block.ackRate))
			out.addInfo("server CPU, "+name, "µs/msg", each(got[i], block.serverCPU))
			out.addInfo("queries of idle pops, "+name, "/s", queries[i:i+1])
		}
		return nil
	})
}

// holdPartitions configures the queue, and fails the only message of n new partitions. Their numbers
// follow those of the active ones.
func (s *stack) holdPartitions(ctx context.Context, options string, n int) error {
	progress("  failing a message in each of %d partitions, with %s", n, options)
	if err := s.configure(ctx, holdsQueue, options); err != nil {
		return err
	}
	if err := s.register(ctx, holdsQueue); err != nil {
		return err
	}
	batch := min(prepareBatch, n)
	requests := (n + batch - 1) / batch
	err := s.runOnce(ctx, flow{
		shape:   shape{Queue: holdsQueue, Batch: batch, Partitions: n, First: idleActive, Spread: true},
		pushers: 4, requests: int64(requests), setup: true,
	})
	if err != nil {
		return err
	}
	var failed atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for range failers {
		g.Go(func() error { return s.failAll(ctx, &failed, int64(n)) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if failed.Load() != int64(n) {
		return fmt.Errorf("%d messages of %d partitions were delivered and failed", failed.Load(), n)
	}
	return nil
}

// failAll pops and fails messages until the queue has none to deliver, or more than most came.
func (s *stack) failAll(ctx context.Context, failed *atomic.Int64, most int64) error {
	c := newClient(s.addrs(), 0)
	defer c.close()
	pop := popRequest(holdsQueue, groupName(0), preparePartitions, preparePartitions, 0, "")
	for {
		a, err := c.do(ctx, pop)
		switch {
		case err != nil || a.status == http.StatusNoContent:
			return err
		case a.status != http.StatusOK:
			return unexpected(pop, a)
		}
		messages, err := scanPop(nil, a.body)
		if err != nil {
			return err
		}
		body := withFailure(appendAcks(nil, groupName(0), messages), "")
		if _, err := c.expect(ctx, newRequest(http.MethodPost, "/api/v1/ack/batch", body), http.StatusOK); err != nil {
			return err
		}
		if failed.Add(int64(len(messages))) > most {
			return nil
		}
	}
}

// withFailure gives every acknowledgement in a body the status failed, and the members in more.
func withFailure(body []byte, more string) string {
	return string(bytes.ReplaceAll(body, transactionMark, []byte(`"status":"failed",`+more+string(transactionMark))))
}

// idleQueries parks pops on the queue of each stack, and returns the transactions per second that
// each database runs meanwhile. They include the broker's other background queries.
func (b *bench) idleQueries(ctx context.Context, stacks []*stack, queue string) ([]float64, error) {
	rates := make([]float64, len(stacks))
	g, ctx := errgroup.WithContext(ctx)
	progress("  counting the queries of %d idle pops", idlePops)
	for i, s := range stacks {
		g.Go(func() (err error) {
			rates[i], err = s.idleQueries(ctx, queue, b.scale.CheckInterval*statisticsLag, b.scale.CheckInterval*idleSpan)
			return err
		})
	}
	return rates, g.Wait()
}

// statisticsLag is the number of seconds after which an idle session reports its last transactions,
// plus a margin.
const statisticsLag = 12

func (s *stack) idleQueries(ctx context.Context, queue string, settle, span time.Duration) (float64, error) {
	if err := s.vacuum(ctx); err != nil {
		return 0, err
	}
	conns := make([]*conn, idlePops)
	for i := range conns {
		conns[i] = &conn{addr: s.brokers[0].addr, small: true}
		defer conns[i].close()
		if err := conns[i].send(ctx, popRequest(queue, groupName(0), 1, 1, parkedFor, "")); err != nil {
			return 0, fmt.Errorf("park pop %d: %w", i, err)
		}
	}
	var used [2]usage
	for i, pause := range []time.Duration{settle, span} {
		if !waitUntil(ctx, time.Now().Add(pause)) {
			return 0, ctx.Err()
		}
		var err error
		if used[i], err = s.usage(ctx); err != nil {
			return 0, err
		}
	}
	return max(used[1].minus(used[0]).commits, 1) / span.Seconds(), allWaiting(conns)
}
