package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"runtime"
	"sync"
	"time"
)

const (
	ephemeralRatio = 3
	// ephemeralOutstanding keeps both loads below the default maxLength of an ephemeral queue.
	ephemeralOutstanding = 2000
	ephemeralPath        = "/api/v1/ephemeral/"
)

var (
	ephemeralIDMark    = []byte(`"id":"`)
	ephemeralAckedMark = []byte(`"outcome":"acked"`)
)

// runEphemeral compares the acknowledged messages a second of w1s on the two kinds of queue, with
// the same clients and payloads on the same broker. The rate limit of ephemeral queues is lifted.
func runEphemeral(ctx context.Context, b *bench, out *outcome) error {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(b.scale.DriverProcs))
	f := w1SingleFlow(w1Partitions)
	f.outstanding = ephemeralOutstanding
	load, err := newWorkload(f.shape)
	if err != nil {
		return err
	}
	spec := stackSpec{brokers: 1, env: []string{"QUEEN_EPHEMERAL_RATE=10000000", "QUEEN_EPHEMERAL_BURST=10000000"}}
	return b.testbed.withStack(ctx, spec, func(s *stack) error {
		got, err := b.alternate(ctx,
			variant{"ephemeral", s, func() runner { return ephemeralRun{f.prepare(s, load)} }},
			variant{"durable", s, func() runner { return f.prepare(s, load) }})
		if err != nil {
			return err
		}
		out.addFailures(got...)
		out.add("ephemeral/durable", "", ratios(got[0], got[1], block.ackRate), atLeast(ephemeralRatio))
		out.addInfo("ephemeral", "msg/s", each(got[0], block.ackRate))
		out.addInfo("durable", "msg/s", each(got[1], block.ackRate))
		out.addInfo("ephemeral server CPU", "µs/msg", each(got[0], block.serverCPU))
		out.addInfo("durable server CPU", "µs/msg", each(got[1], block.serverCPU))
		out.addInfo("ephemeral driver", "µs/msg", each(got[0], block.driverCPU))
		return nil
	})
}

// ephemeralRun runs a flow of single messages on the routes of ephemeral queues.
type ephemeralRun struct{ *flowRun }

func (r ephemeralRun) run(ctx context.Context, stop <-chan struct{}, w *window) {
	var workers sync.WaitGroup
	defer workers.Wait()
	consuming, end := context.WithCancel(ctx)
	defer end()
	for i := range r.consumers {
		workers.Go(func() { r.consume(consuming, r.client(i)) })
	}
	pushing, cancel := context.WithCancel(ctx)
	defer cancel()
	workers.Go(func() {
		select {
		case <-stop:
		case <-pushing.Done():
		}
		cancel()
	})
	l := r.loop()
	l.sender = r.pusher
	drive(pushing, l, w, r.push)
	r.drain(ctx)
}

func (r ephemeralRun) pusher(worker int) sender {
	c, requests := r.client(worker), make([][]byte, len(r.load.payloads))
	for i, payloads := range r.load.payloads {
		requests[i] = newRequest(http.MethodPost, ephemeralPath+"push",
			fmt.Sprintf(`{"queue":%q,"partition":%q,"messages":[{"payload":%s}]}`, r.shape.Queue, partitionName(i%r.shape.Partitions), payloads[0]))
	}
	return func(ctx context.Context, n int, _ time.Time) (int, error) {
		_, err := r.send(ctx, c, requests[n%len(requests)], http.StatusCreated)
		return 1, err
	}
}

// consume pops and acknowledges one message at a time until ctx ends.
func (r ephemeralRun) consume(ctx context.Context, c *client) {
	defer c.close()
	pop := newRequest(http.MethodGet,
		fmt.Sprintf("%spop?queue=%s&group=%s&wait=true&timeout=%d", ephemeralPath, r.shape.Queue, groupName(0), r.scale.Poll.Milliseconds()), "")
	head, tail := fmt.Sprintf(`{"queue":%q,"group":%q,"acks":[{"id":"`, r.shape.Queue, groupName(0)), `"}]}`
	var ack []byte
	for finishing := context.WithoutCancel(ctx); ctx.Err() == nil; {
		a, err := r.send(finishing, c, pop, http.StatusOK)
		id, _, found := textAfter(a.body, ephemeralIDMark)
		if err == nil && found {
			ack = appendHead(ack[:0], http.MethodPost, ephemeralPath+"ack", len(head)+len(id)+len(tail))
			ack = append(append(append(ack, head...), id...), tail...)
			if a, err = r.send(finishing, c, ack, http.StatusOK); err == nil && !bytes.Contains(a.body, ephemeralAckedMark) {
				err = unexpected(ack, a)
			}
		}
		switch {
		case err != nil:
			r.ack.fail(err, 1)
			waitUntil(ctx, time.Now().Add(afterFailure))
		case found:
			r.ack.requests.Add(1)
			r.ack.messages.Add(1)
		}
	}
}
