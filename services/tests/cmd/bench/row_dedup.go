package main

import (
	"context"
	"time"
)

const (
	dedupOn  = "dedup-on"
	dedupOff = "dedup-off"
	// historyAge is the age of the oldest stored transaction id.
	historyAge     = 10 * time.Minute
	historySegment = 100
	// repeated is the number of distinct requests that the duplicates load cycles through.
	repeated = 10 * w2Partitions
)

// dedupFlow is w2 with client ids, on the queue that has a dedup window.
func dedupFlow() flow {
	f := flow{shape: w2Shape(), pushers: w2Pushers}
	f.shape.Queue, f.shape.ClientIDs = dedupOn, true
	return f
}

// runDedup compares pushes with client ids on a queue with a one-hour dedup window against a queue
// without a window. Both queues get the same history, so that their tables are alike.
func runDedup(ctx context.Context, b *bench, out *outcome) error {
	return b.single(ctx, func(s *stack) error {
		if err := b.makeHistory(ctx, s); err != nil {
			return err
		}
		on := dedupFlow()
		off := on
		off.shape.Queue = dedupOff
		got, err := b.compare(ctx, side{"window on", s, on}, side{"window off", s, off})
		if err != nil {
			return err
		}
		again, err := b.duplicates(ctx, s, on, off)
		if err != nil {
			return err
		}
		out.addFailures(append(got, again...)...)
		out.add("on/off", "", ratios(got[0], got[1], block.pushRate), atLeast(0.9))
		out.add("duplicates/off", "", ratios(again[0], again[1], block.pushRate), atLeast(0.5))
		if err := b.restarts(ctx, s, out, on); err != nil {
			return err
		}
		out.addInfo("on", "msg/s", each(got[0], block.pushRate))
		out.addInfo("off", "msg/s", each(got[1], block.pushRate))
		out.addInfo("duplicates", "msg/s", each(again[0], block.pushRate))
		out.addInfo("push p99, on", "ms", each(got[0], block.pushP99))
		out.addInfo("push p99, off", "ms", each(got[1], block.pushP99))
		out.addInfo("push p99, duplicates", "ms", each(again[0], block.pushP99))
		out.addInfo("server CPU, on", "µs/msg", each(got[0], block.serverCPU))
		out.addInfo("server CPU, off", "µs/msg", each(got[1], block.serverCPU))
		out.addInfo("server CPU, duplicates", "µs/msg", each(again[0], block.serverCPU))
		return nil
	})
}

// duplicates compares pushes that consist only of duplicates with off. It uses separate rounds
// because duplicates write nothing, and the block after them would always benefit from an idle
// disk.
func (b *bench) duplicates(ctx context.Context, s *stack, on, off flow) ([][]block, error) {
	on.shape.Repeat = repeated
	first := on
	first.requests = repeated
	if err := s.runOnce(ctx, first); err != nil {
		return nil, err
	}
	on.status = duplicateMark
	return b.compare(ctx, side{"duplicates only", s, on}, side{"window off", s, off})
}

// makeHistory gives both queues ten minutes of transaction ids.
func (b *bench) makeHistory(ctx context.Context, s *stack) error {
	progress("  creating %d transaction ids of history", b.scale.History)
	if err := s.configure(ctx, dedupOn, `{"dedupWindowSeconds":3600}`); err != nil {
		return err
	}
	if err := s.configure(ctx, dedupOff, `{"dedupWindowSeconds":0}`); err != nil {
		return err
	}
	for _, queue := range []string{dedupOn, dedupOff} {
		history := bulk{
			queue: queue, partitions: w2Partitions, segments: b.scale.History / w2Partitions / historySegment,
			messages: historySegment, age: historyAge,
		}
		if err := history.write(ctx, s.db, func() ([]byte, error) { return []byte("{}"), nil }); err != nil {
			return err
		}
	}
	return s.vacuum(ctx)
}

// restarts measures pushes right after a restart, while the broker's caches are empty.
func (b *bench) restarts(ctx context.Context, s *stack, out *outcome, f flow) error {
	load, err := newWorkload(f.shape)
	if err != nil {
		return err
	}
	var got []block
	for i := range b.scale.Blocks {
		progress("  block %d of %d: after a restart of the broker", i+1, b.scale.Blocks)
		if err := s.brokers[0].restart(ctx, s.testbed); err != nil {
			return err
		}
		after, err := b.window(ctx, s, f.prepare(s, load), 0)
		if err != nil {
			return err
		}
		got = append(got, after)
	}
	out.addFailures(got)
	out.add("push p99 after a restart", "ms", each(got, block.pushP99), under(1000))
	out.addInfo("longest push after a restart", "ms", each(got, block.pushMax))
	return nil
}
