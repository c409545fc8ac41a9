package main

import (
	"context"
	"runtime"
)

const (
	w2Queue       = "w2"
	w2Partitions  = 64
	w2Batch       = 100
	w2Pushers     = 8
	w2Rate        = 40_000 // messages per second, end to end
	w2Outstanding = 50_000
)

func w2Shape() shape { return shape{Queue: w2Queue, Batch: w2Batch, Partitions: w2Partitions} }

func runW2(ctx context.Context, b *bench, out *outcome) error {
	return b.single(ctx, func(s *stack) error {
		return b.againstBaselines(ctx, s, out, flow{shape: w2Shape(), pushers: w2Pushers}, atLeast(0.5))
	})
}

// againstBaselines compares a flow with baselines A and B at the same concurrency.
func (b *bench) againstBaselines(ctx context.Context, s *stack, out *outcome, f flow, overB target) error {
	load, err := newWorkload(f.shape)
	if err != nil {
		return err
	}
	fl, err := newBaselines(ctx, load, s.db)
	if err != nil {
		return err
	}
	baseline := func(send sender) func() runner {
		return func() runner { return newBaselineRun(f.pushers, send) }
	}
	got, err := b.alternate(ctx,
		variant{"broker", s, func() runner { return f.prepare(s, load) }},
		variant{"baseline A, INSERT of the segment", s, baseline(fl.plain)},
		variant{"baseline B, the log's three writes", s, baseline(fl.log)})
	if err != nil {
		return err
	}
	out.addFailures(got...)
	out.add("broker/B", "", ratios(got[0], got[2], block.pushRate), overB)
	out.addInfo("broker/A", "", ratios(got[0], got[1], block.pushRate))
	out.addInfo("pushed", "msg/s", each(got[0], block.pushRate))
	out.addInfo("baseline A", "msg/s", each(got[1], block.pushRate))
	out.addInfo("baseline B", "msg/s", each(got[2], block.pushRate))
	out.addInfo("push p99", "ms", each(got[0], block.pushP99))
	out.addInfo("baseline B p99", "ms", each(got[2], block.pushP99))
	out.addCosts(got[0])
	out.addInfo("baseline B postgres", "µs/msg", each(got[2], block.postgresCPU))
	out.addInfo("baseline B WAL", "B/msg", each(got[2], block.walBytes))
	if f.groups > 0 {
		out.addInfo("acknowledged", "msg/s", each(got[0], block.ackRate))
		out.addInfo("end to end p50", "ms", each(got[0], block.endP50))
		out.addInfo("end to end p99", "ms", each(got[0], block.endP99))
	}
	return nil
}

func w2eFlow() flow {
	return flow{shape: w2Shape(), pushers: w2Pushers, groups: 1, consumers: 4, popBatch: 1000, popPartitions: 16}
}

// endToEnd measures an open-loop flow in several blocks. It limits GOMAXPROCS, because the driver
// needs less than one processor, and waking further threads takes processor time from the servers.
// Delays in the driver count as latency.
func (b *bench) endToEnd(ctx context.Context, s *stack, f flow) ([]block, error) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(b.scale.DriverProcs))
	load, err := newWorkload(f.shape)
	if err != nil {
		return nil, err
	}
	return b.repeat(ctx, variant{f.shape.Queue, s, func() runner { return f.prepare(s, load) }})
}

// closedLoop adds the throughput of the flow when only the number of unacknowledged messages limits
// it.
func (b *bench) closedLoop(ctx context.Context, s *stack, out *outcome, f flow, outstanding int64) error {
	progress("  closed loop")
	f.rate, f.outstanding = 0, outstanding
	load, err := newWorkload(f.shape)
	if err != nil {
		return err
	}
	got, err := b.measure(ctx, s, f.prepare(s, load))
	if err != nil {
		return err
	}
	out.addFailures([]block{got})
	out.addInfo("closed loop", "msg/s", []float64{got.ackRate()})
	out.addInfo("closed loop server CPU", "µs/msg", []float64{got.serverCPU()})
	return nil
}

// flow returns the load that the flags describe.
func (c custom) flow() flow {
	return flow{
		shape:   shape{Queue: "custom", Batch: c.Batch, Bytes: c.Bytes, Partitions: c.Partitions, ClientIDs: c.ClientIDs},
		pushers: c.Pushers, rate: float64(c.Rate),
		groups: c.Groups, consumers: c.Consumers, popBatch: c.PopBatch, popPartitions: c.PopPartitions, singleAck: c.SingleAck,
	}
}

func runCustom(c custom) func(context.Context, *bench, *outcome) error {
	return func(ctx context.Context, b *bench, out *outcome) error {
		return b.single(ctx, func(s *stack) error { return b.againstBaselines(ctx, s, out, c.flow(), target{}) })
	}
}
