package main

import (
	"context"
	"slices"
	"time"
)

const (
	delay0Limit   = 50 // milliseconds
	restedLimit   = 100
	unhintedLimit = 1100

	// unhintedShare divides the number of deliveries measured without hints, because each takes
	// about a second.
	unhintedShare = 3
	// unhintedParks spreads the schedules over the second between two probes.
	unhintedParks = time.Second
)

// hinted is a broker and a sweeper connected by the mesh. Most timer rows use it.
var hinted = stackSpec{brokers: 1, sweepers: 1}

// runDelay0 measures the latency of a timer without delay, from the start of the schedule request
// to the delivery of its message. A queue-wide pop has been parked on the same broker for 20 to 40
// ms. Timers are scheduled one at a time, over 100 partitions, on idle servers.
func runDelay0(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStack(ctx, hinted, func(s *stack) error {
		h, err := newTimerProbe(ctx, s, delay0Limit*time.Millisecond, hopParks)
		if err != nil {
			return err
		}
		return b.timerHops(ctx, out, h, b.scale.Hops, delay0Limit)
	})
}

// runUnhinted is runDelay0 without the mesh, so the sweeper and the broker both rely on polling. A
// random pause of up to a second before each timer covers every phase of the polling cycle.
func runUnhinted(ctx context.Context, b *bench, out *outcome) error {
	alone := hinted
	alone.noMesh = true
	return b.testbed.withStack(ctx, alone, func(s *stack) error {
		h, err := newTimerProbe(ctx, s, unhintedLimit*time.Millisecond, unhintedParks)
		if err != nil {
			return err
		}
		return b.timerHops(ctx, out, h, max(b.scale.Hops/unhintedShare, hopsInARow), unhintedLimit)
	})
}

// timerHops measures n deliveries.
func (b *bench) timerHops(ctx context.Context, out *outcome, h *deliveryProbe, n int, limit float64) error {
	defer h.close()
	if err := h.awaitMesh(ctx, meshChecks*b.scale.CheckInterval); err != nil {
		return err
	}
	hops, err := h.hops(ctx, n)
	if err != nil {
		return err
	}
	out.add("schedule to delivery p99", "ms", []float64{millis(hops, 99)}, under(limit))
	out.addInfo("schedule to delivery p50", "ms", []float64{millis(hops, 50)})
	out.addInfo("schedule to delivery, longest", "ms", []float64{millis(hops, 100)})
	return nil
}

// runRested is runDelay0 for the first timer after a long idle period. Each sweeper yields only one
// such sample, so several installations idle at the same time on separate databases and are then
// measured in turn. The target applies to the slowest delivery, which is stricter than a p99.
func runRested(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStacks(ctx, slices.Repeat([]stackSpec{hinted}, b.scale.IdleStacks), func(stacks []*stack) error {
		var probes []*deliveryProbe
		for _, s := range stacks {
			h, err := newTimerProbe(ctx, s, delay0Limit*time.Millisecond, hopParks)
			if err != nil {
				return err
			}
			defer h.close()
			if err := h.awaitMesh(ctx, meshChecks*b.scale.CheckInterval); err != nil {
				return err
			}
			probes = append(probes, h)
		}
		progress("  idling for %s", b.scale.IdleTime)
		if !waitUntil(ctx, time.Now().Add(b.scale.IdleTime)) {
			return ctx.Err()
		}
		hops := newHistogram()
		for _, h := range probes {
			// The broker has closed the idle connections by now.
			h.close()
			d, err := h.hop(ctx)
			if err != nil {
				return err
			}
			_ = hops.RecordValue(max(d.Microseconds(), 1))
		}
		out.add("schedule to delivery, longest", "ms", []float64{millis(hops, 100)}, under(restedLimit))
		out.addInfo("schedule to delivery p50", "ms", []float64{millis(hops, 50)})
		out.addInfo("idle time before each", "s", []float64{b.scale.IdleTime.Seconds()})
		out.addInfo("deliveries", "", []float64{float64(len(probes))})
		return nil
	})
}
