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

// runResident measures the broker's memory after the load of w4.
func runResident(ctx context.Context, b *bench, out *outcome) error {
	f := b.scale.w4Flow()
	return b.single(ctx, func(s *stack) error {
		if err := s.makePartitions(ctx, f.shape.Queue, f.shape.Partitions); err != nil {
			return err
		}
		got, err := b.endToEnd(ctx, s, f)
		if err != nil {
			return err
		}
		out.addFailures(got)
		bytes, err := resident(s.brokers[0].proc.PID())
		if err != nil {
			return err
		}
		out.add("broker resident after w4", "MB", []float64{bytes / 1e6}, atMost(residentLimit))
		return nil
	})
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
