package main

import (
	"context"
	"time"
)

const (
	laterQueue  = "later"
	laterCycle  = 20 // milliseconds
	laterMemory = 40 // MB
	laterAhead  = 24 * time.Hour
	laterStep   = 100 * time.Millisecond
	// laterEvery raises the cycle rate above the default of one per second.
	laterEvery = "QUEEN_SWEEPER_MAX_SLEEP_MS=100"
)

// runLater measures the cycles of an idle sweeper while many timers are scheduled for the following
// days. A cycle is a probe plus the background work that it starts. The sweeper is newly started,
// so the run includes one measurement of tenant usage, and the peak memory covers the whole life of
// the process.
func runLater(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStack(ctx, stackSpec{brokers: 1}, func(s *stack) error {
		err := s.makeTimers(ctx, timerBulk{queue: laterQueue, timers: b.scale.FutureTimers, at: time.Now().Add(laterAhead), step: laterStep})
		if err != nil {
			return err
		}
		v, err := s.newSweeper(0, []string{laterEvery})
		if err != nil {
			return err
		}
		s.sweepers = append(s.sweepers, v)
		if err := v.start(ctx, s.testbed); err != nil {
			return err
		}
		var cycles laterCycles
		for i := range b.scale.Blocks {
			progress("  block %d of %d", i+1, b.scale.Blocks)
			if err := cycles.watch(ctx, v, b.scale.Block); err != nil {
				return err
			}
		}
		peak, err := peakMemory(v.proc.PID())
		if err != nil {
			return err
		}
		out.add("cycle, mean", "ms", cycles.mean, under(laterCycle))
		out.addInfo("cycles under 20 ms, share", "", cycles.quick)
		out.add("sweeper peak resident", "MB", []float64{peak / 1e6}, under(laterMemory))
		out.addInfo("cycles", "/s", cycles.rate)
		return nil
	})
}

// laterCycles holds the cycle statistics of each block.
type laterCycles struct{ mean, quick, rate []float64 }

// watch measures one block.
func (c *laterCycles) watch(ctx context.Context, v *service, length time.Duration) error {
	before, err := v.metrics(ctx)
	if err != nil {
		return err
	}
	if !waitUntil(ctx, time.Now().Add(length)) {
		return ctx.Err()
	}
	after, err := v.metrics(ctx)
	if err != nil {
		return err
	}
	var grown [3]float64
	for i, name := range []string{seriesCycles, seriesCycleTime, seriesCycleQuick} {
		if grown[i], err = after.since(before, name); err != nil {
			return err
		}
	}
	c.mean = append(c.mean, grown[1]/grown[0]*1000)
	c.quick = append(c.quick, grown[2]/grown[0])
	c.rate = append(c.rate, grown[0]/length.Seconds())
	return nil
}
