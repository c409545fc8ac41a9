package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	// minParkTime is the shortest time that a pop is parked before its message is sent.
	minParkTime = 20 * time.Millisecond
	// The services have meshChecks check intervals to connect to each other. They count as
	// connected after hopsInARow consecutive fast deliveries.
	meshChecks = 10
	hopsInARow = 5
)

// deliveryProbe measures hops: deliveries of single messages to parked pops.
type deliveryProbe struct {
	queue    string
	from, to *conn
	limit    time.Duration // a delivery within this time counts as fast
	parks    time.Duration // largest random addition to minParkTime
	// request builds a request that produces one message with the given time in its payload. A
	// successful response contains accepted.
	request  func(n int, at time.Time) []byte
	accepted []byte
	n        int
}

func (h *deliveryProbe) close() {
	h.from.close()
	h.to.close()
}

// awaitMesh waits for the services to connect to each other. A timeout is not an error, because the
// measured latencies will show it.
func (h *deliveryProbe) awaitMesh(ctx context.Context, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	for quick := 0; quick < hopsInARow && time.Now().Before(deadline); quick++ {
		d, err := h.hop(ctx)
		if err != nil {
			return err
		}
		if d > h.limit {
			quick = -1
		}
	}
	return nil
}

// hops measures n deliveries.
func (h *deliveryProbe) hops(ctx context.Context, n int) (*hdrhistogram.Histogram, error) {
	hops := newHistogram()
	for range n {
		d, err := h.hop(ctx)
		if err != nil {
			return nil, err
		}
		_ = hops.RecordValue(max(d.Microseconds(), 1))
	}
	return hops, nil
}

// hop parks a pop, produces a message, times its delivery and acknowledges it.
func (h *deliveryProbe) hop(ctx context.Context) (time.Duration, error) {
	h.n++
	pop := popRequest(h.queue, groupName(0), 1, 1, requestTimeout/2, "")
	if err := h.to.send(ctx, pop); err != nil {
		return 0, err
	}
	if !waitUntil(ctx, time.Now().Add(minParkTime+time.Duration(newRand(h.n).Int64N(int64(h.parks))))) {
		return 0, ctx.Err()
	}
	began := time.Now()
	request := h.request(h.n, began)
	a, err := h.from.do(ctx, request)
	if err == nil && bytes.Count(a.body, h.accepted) != 1 {
		err = unexpected(request, a)
	}
	if err != nil {
		return 0, err
	}
	if a, err = h.to.receive(); err != nil {
		return 0, err
	}
	d := time.Since(began)
	messages, err := scanPop(nil, a.body)
	if err == nil && (len(messages) != 1 || messages[0].sent != began.UnixMicro()) {
		err = unexpected(pop, a)
	}
	if err != nil {
		return 0, err
	}
	return d, h.ack(ctx, messages[0])
}

func (h *deliveryProbe) ack(ctx context.Context, m message) error {
	request := newRequest(http.MethodPost, "/api/v1/ack", string(appendAck(nil, groupName(0), m)))
	a, err := h.to.do(ctx, request)
	if err == nil && !bytes.Contains(a.body, succeededMark) {
		err = fmt.Errorf("ack: %w", unexpected(request, a))
	}
	return err
}
