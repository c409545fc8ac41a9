package main

import "context"

const (
	w4Queue         = "w4"
	w4Batch         = 100
	w4Pushers       = 8
	w4Rate          = 4000
	w4PopPartitions = 64 // partitions per pop
	w4Outstanding   = 20_000

	residentLimit = 150 // MB
)

func (s scale) w4Flow() flow {
	return flow{
		shape:   shape{Queue: w4Queue, Batch: w4Batch, Partitions: s.Partitions, Spread: true, Random: true},
		pushers: w4Pushers, rate: s.rate(w4Rate),
		groups: 1, consumers: 4, popBatch: 1000, popPartitions: w4PopPartitions,
	}
}

func runW4(ctx context.Context, b *bench, out *outcome) error {
	f := b.scale.w4Flow()
	return b.single(ctx, func(s *stack) error {
		got, err := b.manyPartitions(ctx, s, f)
		if err != nil {
			return err
		}
		out.addFailures(got)
		out.add("acknowledged", "msg/s", each(got, block.ackRate), b.atRate(w4Rate))
		out.add("end to end p99", "ms", each(got, block.endP99), under(250))
		out.addInfo("end to end p50", "ms", each(got, block.endP50))
		out.addInfo("push p99", "ms", each(got, block.pushP99))
		out.addInfo("server CPU", "µs/msg", each(got, block.serverCPU))
		out.addInfo("commits per message", "", each(got, block.commits))
		out.addCosts(got)
		out.addInfo("broker resident", "MB", b.afterPartitions)
		return b.closedLoop(ctx, s, out, f, w4Outstanding)
	})
}

// manyPartitions runs w4 and records the broker's memory afterwards.
func (b *bench) manyPartitions(ctx context.Context, s *stack, f flow) ([]block, error) {
	if err := s.makePartitions(ctx, f.shape.Queue, f.shape.Partitions); err != nil {
		return nil, err
	}
	got, err := b.endToEnd(ctx, s, f)
	if err != nil {
		return nil, err
	}
	bytes, err := resident(s.brokers[0].proc.PID())
	b.afterPartitions = []float64{bytes / 1e6}
	return got, err
}

// runResident reports the memory recorded by w4, and runs that load first if necessary.
func runResident(ctx context.Context, b *bench, out *outcome) error {
	if b.afterPartitions == nil {
		err := b.single(ctx, func(s *stack) error {
			got, err := b.manyPartitions(ctx, s, b.scale.w4Flow())
			out.addFailures(got)
			return err
		})
		if err != nil {
			return err
		}
	}
	out.add("broker resident after w4", "MB", b.afterPartitions, atMost(residentLimit))
	return nil
}

const idleActive = 100 // partitions with traffic

// runIdlePartitions compares a queue whose partitions are mostly idle with a queue that has only
// the active ones.
func runIdlePartitions(ctx context.Context, b *bench, out *outcome) error {
	active := min(idleActive, b.scale.Partitions)
	many := flow{
		shape:   shape{Queue: "many", Batch: 10, Partitions: active, Stride: b.scale.Partitions / active},
		pushers: 16, outstanding: 10_000,
		groups: 1, consumers: 8, popBatch: 100, popPartitions: 10,
	}
	few := many
	few.shape.Queue, few.shape.Stride = "few", 1
	return b.single(ctx, func(s *stack) error {
		if err := s.makePartitions(ctx, many.shape.Queue, b.scale.Partitions); err != nil {
			return err
		}
		if err := s.makePartitions(ctx, few.shape.Queue, active); err != nil {
			return err
		}
		got, err := b.compare(ctx, side{"among idle partitions", s, many}, side{"no idle partitions", s, few})
		if err != nil {
			return err
		}
		out.addFailures(got...)
		out.add("throughput, ratio", "", ratios(got[0], got[1], block.ackRate), atLeast(0.9))
		out.add("pop p99, ratio", "", ratios(got[0], got[1], block.popP99), atMost(1.2))
		out.addInfo("among idle partitions", "msg/s", each(got[0], block.ackRate))
		out.addInfo("no idle partitions", "msg/s", each(got[1], block.ackRate))
		out.addInfo("pop p99 among idle partitions", "ms", each(got[0], block.popP99))
		out.addInfo("pop p99, no idle partitions", "ms", each(got[1], block.popP99))
		out.addInfo("server CPU among idle partitions", "µs/msg", each(got[0], block.serverCPU))
		out.addInfo("server CPU, no idle partitions", "µs/msg", each(got[1], block.serverCPU))
		return nil
	})
}

// side is one flow in a comparison.
type side struct {
	name  string
	stack *stack
	flow  flow
}

// compare measures the flows in alternating blocks.
func (b *bench) compare(ctx context.Context, sides ...side) ([][]block, error) {
	var variants []variant
	for _, x := range sides {
		load, err := newWorkload(x.flow.shape)
		if err != nil {
			return nil, err
		}
		variants = append(variants, variant{
			x.name, x.stack, func() runner { return x.flow.prepare(x.stack, load) },
		})
	}
	return b.alternate(ctx, variants...)
}
