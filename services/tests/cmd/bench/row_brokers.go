package main

import (
	"context"
	"time"
)

const (
	hopQueue = "hop"
	hopLimit = 20 // milliseconds
	// hopParks is the largest random addition to the time that a pop is parked.
	hopParks = 20 * time.Millisecond
)

// runHop measures, on idle servers, the time from a push on one broker to its delivery to a pop
// parked on another.
func runHop(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withBrokers(ctx, 2, func(s *stack) error {
		h, err := newPushProbe(ctx, s)
		if err != nil {
			return err
		}
		defer h.close()
		if err := h.awaitMesh(ctx, meshChecks*b.scale.CheckInterval); err != nil {
			return err
		}
		hops, err := h.hops(ctx, b.scale.Hops)
		if err != nil {
			return err
		}
		out.add("push to delivery p99", "ms", []float64{millis(hops, 99)}, under(hopLimit))
		out.addInfo("push to delivery p50", "ms", []float64{millis(hops, 50)})
		out.addInfo("push to delivery, longest", "ms", []float64{millis(hops, 100)})
		return nil
	})
}

// newPushProbe returns a probe that pushes to the first broker and pops from the second.
func newPushProbe(ctx context.Context, s *stack) (*deliveryProbe, error) {
	load, err := newWorkload(shape{Queue: hopQueue, Batch: 1, Partitions: 1})
	if err != nil {
		return nil, err
	}
	h := &deliveryProbe{
		queue: hopQueue, from: &conn{addr: s.brokers[0].addr}, to: &conn{addr: s.brokers[1].addr},
		limit: hopLimit * time.Millisecond, parks: hopParks, accepted: queuedMark,
		request: func(n int, at time.Time) []byte { return load.fill(nil, n, newRand(n), at) },
	}
	return h, s.register(ctx, hopQueue)
}
