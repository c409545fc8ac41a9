package main

import (
	"context"
	"fmt"
	"time"
)

// threeRate is the open-loop rate at which latencies are compared. It is well below the capacity of
// either side.
const threeRate = 3000

// runThree compares three brokers with one under the load of w1. Each client uses the brokers in
// round-robin order, so an ack goes to a different broker than its pop.
func runThree(ctx context.Context, b *bench, out *outcome) error {
	return b.threeAgainstOne(ctx, out, w1Flow())
}

// runThreeBalanced is runThree behind a per-request load balancer, which scatters requests that one
// broker could have batched.
func runThreeBalanced(ctx context.Context, b *bench, out *outcome) error {
	f := w1Flow()
	f.balanced = true
	return b.threeAgainstOne(ctx, out, f)
}

func (b *bench) threeAgainstOne(ctx context.Context, out *outcome, f flow) error {
	f.outstanding = w1Outstanding
	return b.testbed.withBrokers(ctx, 3, func(three *stack) error {
		return b.single(ctx, func(one *stack) error {
			got, err := b.compare(ctx, side{"three brokers", three, f}, side{"one broker", one, f})
			if err != nil {
				return err
			}
			f.rate, f.outstanding = b.scale.rate(threeRate), 0
			open, err := b.compare(ctx, side{"three brokers, open loop", three, f}, side{"one broker, open loop", one, f})
			if err != nil {
				return err
			}
			out.addFailures(append(got, open...)...)
			out.add("throughput, ratio", "", ratios(got[0], got[1], block.ackRate), atLeast(0.9))
			out.add("end to end p99, ratio", "", ratios(got[0], got[1], block.endP99), atMost(1.5))
			out.add(fmt.Sprintf("end to end p99 ratio at %d msg/s", threeRate/b.scale.RateDivisor), "", ratios(open[0], open[1], block.endP99), atMost(1.5))
			out.addInfo("three", "msg/s", each(got[0], block.ackRate))
			out.addInfo("one", "msg/s", each(got[1], block.ackRate))
			out.addInfo("p99, three", "ms", each(got[0], block.endP99))
			out.addInfo("p99, one", "ms", each(got[1], block.endP99))
			out.addInfo("server CPU, three", "µs/msg", each(got[0], block.serverCPU))
			out.addInfo("server CPU, one", "µs/msg", each(got[1], block.serverCPU))
			out.addInfo("open loop: p99, three", "ms", each(open[0], block.endP99))
			out.addInfo("open loop: p99, one", "ms", each(open[1], block.endP99))
			out.addInfo("open loop: server CPU, three", "µs/msg", each(open[0], block.serverCPU))
			out.addInfo("open loop: server CPU, one", "µs/msg", each(open[1], block.serverCPU))
			return nil
		})
	})
}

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
