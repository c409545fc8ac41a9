package main

import "context"

const (
	w1Queue       = "w1"
	w1Partitions  = 8
	w1Pushers     = 64
	w1Consumers   = 8
	w1PopBatch    = 100
	w1Rate        = 8000
	w1SingleRate  = 500
	w1Outstanding = 10_000
	w1P99         = 250 // milliseconds
)

func w1Shape() shape { return shape{Queue: w1Queue, Batch: 1, Partitions: w1Partitions} }

// w1Flow pushes one message per request and pops in batches.
func w1Flow() flow {
	return flow{
		shape: w1Shape(), pushers: w1Pushers,
		groups: 1, consumers: w1Consumers, popBatch: w1PopBatch, popPartitions: 1,
	}
}

// w1SingleFlow pushes, pops and acknowledges one message per request.
func w1SingleFlow(partitions int) flow {
	f := w1Flow()
	f.shape.Partitions, f.consumers, f.popBatch, f.singleAck = partitions, max(2*w1Partitions, partitions), 1, true
	return f
}

func w1single(partitions int) func(context.Context, *bench, *outcome) error {
	return func(ctx context.Context, b *bench, out *outcome) error {
		f := w1SingleFlow(partitions)
		f.rate = b.scale.rate(w1SingleRate)
		return b.single(ctx, func(s *stack) error {
			got, err := b.endToEnd(ctx, s, f)
			if err != nil {
				return err
			}
			out.addFailures(got)
			out.add("acknowledged", "msg/s", each(got, block.ackRate), b.atRate(w1SingleRate))
			out.add("end to end p99", "ms", each(got, block.endP99), under(w1P99))
			out.add("server CPU", "µs/msg", each(got, block.serverCPU), atMost(2500))
			out.addInfo("end to end p50", "ms", each(got, block.endP50))
			out.addInfo("push p99", "ms", each(got, block.pushP99))
			out.addInfo("commits per message", "", each(got, block.commits))
			out.addCosts(got)
			return b.closedLoop(ctx, s, out, f, w1Outstanding)
		})
	}
}

// runR compares single-message pushes with one INSERT per message, the simplest alternative to a
// queue.
func runR(ctx context.Context, b *bench, out *outcome) error {
	f := flow{shape: w1Shape(), pushers: w1Pushers}
	return b.single(ctx, func(s *stack) error {
		load, err := newWorkload(f.shape)
		if err != nil {
			return err
		}
		fl, err := newBaselines(ctx, load, s.db)
		if err != nil {
			return err
		}
		got, err := b.alternate(ctx,
			variant{"broker", s, func() runner { return f.prepare(s, load) }},
			variant{"baseline R, INSERT of one row", s, func() runner { return newBaselineRun(w1Pushers, fl.row) }})
		if err != nil {
			return err
		}
		out.addFailures(got...)
		out.add("broker/R", "", ratios(got[0], got[1], block.pushRate), atLeast(1))
		out.addInfo("pushed", "msg/s", each(got[0], block.pushRate))
		out.addInfo("baseline R", "msg/s", each(got[1], block.pushRate))
		out.addInfo("push p99", "ms", each(got[0], block.pushP99))
		out.addInfo("baseline R p99", "ms", each(got[1], block.pushP99))
		out.addInfo("commits per message", "", each(got[0], block.commits))
		out.addCosts(got[0])
		out.addInfo("baseline R postgres", "µs/msg", each(got[1], block.postgresCPU))
		out.addInfo("baseline R driver", "µs/msg", each(got[1], block.driverCPU))
		return nil
	})
}
