package main

import (
	"context"
	"fmt"
)

const (
	kvRatio      = 0.5
	kvBatch      = 25
	kvBatchRatio = 4

	kvNamespace      = "broker"
	kvBatchNamespace = "batches"
	pgbenchNamespace = "pgbench"
	plainNamespace   = "plain"
)

// runKV has 32 clients send single operations to the broker in a closed loop: gets and increments
// of 100,000 counters, and putIfAbsent of as many other keys. Rate limits are off and the broker
// has 32 key/value connections. It alternates with two baselines that pgbench runs on separate keys
// with 32 connections: the same procedure calls, and equivalent plain statements. Afterwards the
// counters must equal the confirmed increments.
func runKV(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStack(ctx, stackSpec{brokers: 1, env: unlimited}, func(s *stack) error {
		if _, err := s.testbed.pgbenchProgram(); err != nil {
			return err
		}
		if err := s.seedKeys(ctx, []string{kvNamespace, pgbenchNamespace, plainNamespace}, b.scale.Keys); err != nil {
			return err
		}
		load := &kvLoad{ns: kvNamespace, keys: b.scale.Keys, ops: 1, clients: kvClients}
		broker, call, plain, err := b.kvRounds(ctx, s, load)
		if err != nil {
			return err
		}
		out.addFailures(broker, call, plain)
		out.add("broker/pgbench", "", ratios(broker, call, block.pushRate), atLeast(kvRatio))
		out.addInfo("broker/plain statements", "", ratios(broker, plain, block.pushRate))
		out.addInfo("broker", "op/s", each(broker, block.pushRate))
		out.addInfo("pgbench", "op/s", each(call, block.pushRate))
		out.addInfo("plain statements", "op/s", each(plain, block.pushRate))
		out.addInfo("call p99", "ms", each(broker, block.pushP99))
		out.addInfo("broker", "µs/op", each(broker, block.brokerCPU))
		out.addInfo("postgres", "µs/op", each(broker, block.postgresCPU))
		out.addInfo("driver", "µs/op", each(broker, block.driverCPU))
		out.addInfo("commits per operation", "", each(broker, block.commits))
		out.addInfo("pgbench postgres", "µs/op", each(call, block.postgresCPU))
		out.addInfo("plain postgres", "µs/op", each(plain, block.postgresCPU))
		return s.checkCounters(ctx, load)
	})
}

// kvRounds alternates between the broker and the two pgbench baselines.
func (b *bench) kvRounds(ctx context.Context, s *stack, load *kvLoad) (broker, call, plain []block, err error) {
	for i := range b.scale.Rounds {
		progress("  round %d of %d: broker", i+1, b.scale.Rounds)
		got, err := b.measure(ctx, s, load.prepare(s))
		if err != nil {
			return nil, nil, nil, err
		}
		broker = append(broker, got)
		progress("  round %d of %d: pgbench, the procedure", i+1, b.scale.Rounds)
		if got, err = b.pgbench(ctx, s, procedureScripts(pgbenchNamespace)); err != nil {
			return nil, nil, nil, err
		}
		call = append(call, got)
		progress("  round %d of %d: pgbench, plain statements", i+1, b.scale.Rounds)
		if got, err = b.pgbench(ctx, s, plainScripts(plainNamespace)); err != nil {
			return nil, nil, nil, err
		}
		plain = append(plain, got)
	}
	return broker, call, plain, nil
}

// checkCounters checks that the counters add up to the number of confirmed increments.
func (s *stack) checkCounters(ctx context.Context, load *kvLoad) error {
	stored, err := s.counted(ctx, load.ns)
	if err != nil {
		return err
	}
	if confirmed := load.incrs.Load(); stored != confirmed {
		return fmt.Errorf("the counters of %s add up to %d after %d increments", load.ns, stored, confirmed)
	}
	return nil
}

// runKVBatch compares calls of 25 operations with calls of one, by the same clients on
// the same broker, in operations per second.
func runKVBatch(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStack(ctx, stackSpec{brokers: 1, env: unlimited}, func(s *stack) error {
		if err := s.seedKeys(ctx, []string{kvNamespace, kvBatchNamespace}, b.scale.Keys); err != nil {
			return err
		}
		single := &kvLoad{ns: kvNamespace, keys: b.scale.Keys, ops: 1, clients: kvClients}
		batch := &kvLoad{ns: kvBatchNamespace, keys: b.scale.Keys, ops: kvBatch, clients: kvClients}
		got, err := b.alternate(ctx,
			variant{"calls of 25 operations", s, func() runner { return batch.prepare(s) }},
			variant{"calls of one", s, func() runner { return single.prepare(s) }})
		if err != nil {
			return err
		}
		out.addFailures(got...)
		out.add("calls of 25/calls of one", "", ratios(got[0], got[1], block.pushRate), atLeast(kvBatchRatio))
		out.addInfo("calls of 25", "op/s", each(got[0], block.pushRate))
		out.addInfo("calls of one", "op/s", each(got[1], block.pushRate))
		out.addInfo("p99 of a call of 25", "ms", each(got[0], block.pushP99))
		out.addInfo("p99 of a call of one", "ms", each(got[1], block.pushP99))
		out.addInfo("postgres, calls of 25", "µs/op", each(got[0], block.postgresCPU))
		out.addInfo("postgres, calls of one", "µs/op", each(got[1], block.postgresCPU))
		if err := s.checkCounters(ctx, single); err != nil {
			return err
		}
		return s.checkCounters(ctx, batch)
	})
}
