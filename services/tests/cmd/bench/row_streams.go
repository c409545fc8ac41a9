package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	streamsRatio   = 0.7
	streamRunners  = 8
	streamMaxState = 10 // state rows per step
)

// streamLoad is a closed loop in which each runner pops a batch from a partition of its own and
// commits one step. A step acknowledges the batch, writes state and pushes as many messages back to the
// partition, so the load needs no producer.
type streamLoad struct {
	queue   string
	batch   int
	queryID string // if empty, a step is a transaction that keeps its state in keys
	addrs   []string
	done    *loadStats
}

// runStreams compares stream cycles with transactions that do the same work, in large and in small steps.
func runStreams(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStack(ctx, stackSpec{brokers: 1, env: unlimited}, func(s *stack) error {
		if err := s.once(ctx, newRequest(http.MethodPost, "/streams/v1/queries", `{"name":"bench","source_queue":"cycles","config_hash":"1"}`), http.StatusOK); err != nil {
			return err
		}
		var queryID string
		if err := s.db.QueryRow(ctx, `SELECT id::text FROM queen_streams.queries`).Scan(&queryID); err != nil {
			return err
		}
		for _, batch := range []int{100, 1} {
			var variants []variant
			for _, l := range []streamLoad{{queue: "cycles", queryID: queryID}, {queue: "transactions"}} {
				l.queue, l.batch, l.addrs = l.queue+"-of-"+strconv.Itoa(batch), batch, s.addrs()
				for worker := range streamRunners {
					if err := s.once(ctx, newRequest(http.MethodPost, "/api/v1/push", `{"items":[`+l.items(worker)+`]}`), http.StatusCreated); err != nil {
						return err
					}
				}
				variants = append(variants, variant{l.queue, s, func() runner {
					l.done = newLoadStats()
					return &l
				}})
			}
			got, err := b.alternate(ctx, variants...)
			if err != nil {
				return err
			}
			out.addFailures(got...)
			out.add(fmt.Sprintf("cycles/transactions of %d", batch), "", ratios(got[0], got[1], block.pushRate), atLeast(streamsRatio))
			for i, v := range variants {
				out.addInfo(v.name, "msg/s", each(got[i], block.pushRate))
			}
		}
		return nil
	})
}

func (l *streamLoad) counts() (pushed, acked int64) { return l.done.messages.Load(), 0 }

func (l *streamLoad) run(ctx context.Context, stop <-chan struct{}, w *window) {
	ctx, cancel := withStop(ctx, stop)
	defer cancel()
	drive(ctx, loop{workers: streamRunners, sender: l.runner}, w, l.done)
}

func (l *streamLoad) report(b *block) {
	b.push, b.failures, b.err = l.done.latency, l.done.failures.Load(), l.done.err
}

// items returns the push items of one step, without the brackets around them. scanPop expects "t".
func (l *streamLoad) items(worker int) string {
	item := fmt.Sprintf(`{"queue":%q,"partition":"%d","payload":{"t":%d,"text":%q}},`, l.queue, worker, time.Now().UnixMicro(), strings.Repeat("x", 100))
	return strings.TrimSuffix(strings.Repeat(item, l.batch), ",")
}

// state returns the state writes of one step, without the brackets around them.
func (l *streamLoad) state(worker int) string {
	ops := make([]string, min(l.batch, streamMaxState))
	for i := range ops {
		kind := `"type":"upsert"`
		if l.queryID == "" {
			kind = `"op":"put","ns":"state","forever":true`
		}
		ops[i] = fmt.Sprintf(`{%s,"key":"%d-%d","value":{"acc":12345,"windowEnd":1772352000000}}`, kind, worker, i)
	}
	return strings.Join(ops, ",")
}

// runner returns the sender of one runner.
func (l *streamLoad) runner(worker int) sender {
	c, group, items, state := newClient(l.addrs, worker), groupName(0), l.items(worker), l.state(worker)
	pop := newRequest(http.MethodGet, fmt.Sprintf("/api/v1/pop/queue/%s/partition/%d?consumerGroup=%s&batch=%d", l.queue, worker, group, l.batch), "")
	var messages []message
	var body, request []byte
	return func(ctx context.Context, _ int, _ time.Time) (int, error) {
		a, err := c.expect(ctx, pop, http.StatusOK)
		if err != nil {
			return 0, err
		}
		if messages, err = scanPop(messages[:0], a.body); err != nil {
			return 0, err
		}
		if len(messages) != l.batch {
			return 0, unexpected(pop, a)
		}
		path, last := "/streams/v1/cycle", messages[l.batch-1]
		if l.queryID != "" {
			body = fmt.Appendf(body[:0], `{"query_id":%q,"partition_id":%q,"consumer_group":%q,"state_ops":[%s],"push_items":[%s],`+
				`"ack":{"transactionId":%q,"leaseId":%q,"status":"completed","count":%d}}`,
				l.queryID, last.partitionID, group, state, items, last.transactionID, last.leaseID, l.batch)
		} else {
			path, body = "/api/v1/transaction", fmt.Appendf(body[:0], `{"kv":[%s],"operations":[{"type":"push","items":[%s]}`, state, items)
			for _, m := range messages {
				body = append(appendAddress(append(body, `,{"type":"ack","consumerGroup":"`+group+`",`...), m), '}')
			}
			body = append(body, `]}`...)
		}
		request = append(appendHead(request[:0], http.MethodPost, path, len(body)), body...)
		if a, err = c.expect(ctx, request, http.StatusOK); err == nil && !bytes.Contains(a.body, succeededMark) {
			err = unexpected(request, a)
		}
		return l.batch, err
	}
}
