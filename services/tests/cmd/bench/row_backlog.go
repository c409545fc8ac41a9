package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	backlogQueue = "backlog"
	backlogRate  = 10_000 // timers per second
	// Two sweepers must reach twoRatio times the rate of one, and each must stay under twoProbes
	// probes per second.
	twoRatio  = 1
	twoProbes = 20
	// backlogRounds limits the rounds, because each one writes new backlogs.
	backlogRounds = 3
)

// runBacklog measures how fast one otherwise idle sweeper with default settings fires timers that
// are all due at once. The time runs from the due time to the timestamp of the last message, and
// includes creating the queue and its partitions. Afterwards the log must hold exactly one message
// per timer.
func runBacklog(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStack(ctx, hinted, func(s *stack) error {
		var got []block
		for i := range b.scale.Blocks {
			progress("  block %d of %d", i+1, b.scale.Blocks)
			e, err := s.fireBacklog(ctx, fmt.Sprintf("%s-%d", backlogQueue, i), b.scale.Timers)
			if err != nil {
				return err
			}
			got = append(got, e.block)
		}
		out.addFailures(got)
		out.add("fired", "timers/s", each(got, block.pushRate), atLeast(backlogRate/float64(b.scale.RateDivisor)))
		out.addInfo("sweeper", "µs/timer", each(got, block.sweeperCPU))
		out.addInfo("postgres", "µs/timer", each(got, block.postgresCPU))
		out.addInfo("WAL", "B/timer", each(got, block.walBytes))
		return nil
	})
}

// runTwo alternates between one sweeper and two on the same kind of backlog. It also records how
// often each sweeper probes, which would reveal a busy loop, and how many claims were stale when
// their timers were fired. Every timer must produce exactly one message.
func runTwo(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStack(ctx, stackSpec{brokers: 1, sweepers: 2}, func(s *stack) error {
		r := &twoRow{stack: s, timers: b.scale.Timers}
		rounds := min(b.scale.Rounds, backlogRounds)
		for i := range rounds {
			progress("  round %d of %d: one sweeper", i+1, rounds)
			if err := s.sweepers[1].proc.Stop(); err != nil {
				return fmt.Errorf("stop a sweeper: %w", err)
			}
			if err := r.round(ctx, fmt.Sprintf("one-%d", i), &r.one); err != nil {
				return err
			}
			progress("  round %d of %d: two sweepers", i+1, rounds)
			if err := s.sweepers[1].start(ctx, s.testbed); err != nil {
				return err
			}
			if err := r.round(ctx, fmt.Sprintf("two-%d", i), &r.two); err != nil {
				return err
			}
		}
		return r.report(out)
	})
}

// twoRow holds the results of runTwo.
type twoRow struct {
	stack    *stack
	timers   int
	one, two []backlogResult
}

func (r *twoRow) round(ctx context.Context, queue string, to *[]backlogResult) error {
	e, err := r.stack.fireBacklog(ctx, queue, r.timers)
	*to = append(*to, e)
	return err
}

func (r *twoRow) report(out *outcome) error {
	one, two := blocksOf(r.one), blocksOf(r.two)
	out.addFailures(one, two)
	probes, err := rates(r.two, seriesProbes)
	if err != nil {
		return err
	}
	alone, err := rates(r.one, seriesProbes)
	if err != nil {
		return err
	}
	out.add("two sweepers/one", "", ratios(two, one, block.pushRate), atLeast(twoRatio))
	out.add("probes per sweeper with two, maximum", "/s", []float64{slices.Max(probes)}, under(twoProbes))
	out.addInfo("probes with one sweeper", "/s", alone)
	for _, t := range []struct{ figure, series string }{{"empty claims", seriesEmpty}, {"stale claims", seriesStale}} {
		var all []float64
		for _, e := range r.two {
			n, err := e.each(t.series)
			if err != nil {
				return err
			}
			all = append(all, sum(n))
		}
		out.addInfo(t.figure, "", all)
	}
	out.addInfo("two", "timers/s", each(two, block.pushRate))
	out.addInfo("one", "timers/s", each(one, block.pushRate))
	out.addInfo("postgres, two", "µs/timer", each(two, block.postgresCPU))
	out.addInfo("postgres, one", "µs/timer", each(one, block.postgresCPU))
	return nil
}

func blocksOf(all []backlogResult) []block {
	var blocks []block
	for _, e := range all {
		blocks = append(blocks, e.block)
	}
	return blocks
}

// rates returns the growth per second of a series in every running sweeper.
func rates(all []backlogResult, name string) ([]float64, error) {
	var rates []float64
	for _, e := range all {
		counts, err := e.each(name)
		if err != nil {
			return nil, err
		}
		for _, n := range counts {
			rates = append(rates, n/e.watched.Seconds())
		}
	}
	return rates, nil
}

const (
	fireQueue = "beside"
	fireRate  = 0.9 // minimum throughput, relative to no timers firing
	fireP99   = 2   // maximum p99, relative to no timers firing
	fireShare = 0.5 // offered load, relative to the closed-loop throughput
	// firePushers is large enough to sustain the offered load while responses are slow.
	firePushers = 4 * w2Pushers
)

// runBesideFire compares the pushes of w2 with and without a backlog of timers firing. It offers
// half of the closed-loop throughput of 8 pushers. The timers target the partitions of the pushes,
// among others, so that pushes can wait for the sweeper's locks. A block ends early when the last
// timer has fired.
func runBesideFire(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStack(ctx, hinted, func(s *stack) error {
		f := flow{shape: w2Shape(), pushers: w2Pushers}
		f.shape.Queue = fireQueue
		load, err := newWorkload(f.shape)
		if err != nil {
			return err
		}
		progress("  closed loop")
		most, err := b.measure(ctx, s, f.prepare(s, load))
		if err != nil {
			return err
		}
		f.rate, f.pushers = fireShare*most.pushRate(), firePushers
		r := &besideFireRow{bench: b, stack: s, runner: func() runner { return f.prepare(s, load) }}
		rounds := min(b.scale.Rounds, backlogRounds)
		for i := range rounds {
			if err := r.round(ctx, i, rounds); err != nil {
				return err
			}
		}
		out.addFailures([]block{most})
		r.report(out)
		out.addInfo("closed loop", "msg/s", []float64{most.pushRate()})
		return nil
	})
}

// besideFireRow holds the state and the results of runBesideFire.
type besideFireRow struct {
	bench         *bench
	stack         *stack
	runner        func() runner
	with, without []block
	fired         []float64 // timers per second during the pushes
}

func (r *besideFireRow) round(ctx context.Context, i, n int) error {
	progress("  round %d of %d: without timers", i+1, n)
	alone, err := r.bench.measure(ctx, r.stack, r.runner())
	if err != nil {
		return err
	}
	progress("  round %d of %d: while timers fire", i+1, n)
	beside, fired, err := r.beside(ctx)
	if err != nil {
		return err
	}
	r.without, r.with, r.fired = append(r.without, alone), append(r.with, beside), append(r.fired, fired)
	return nil
}

// beside measures a block that starts when a backlog becomes due.
func (r *besideFireRow) beside(ctx context.Context) (got block, fired float64, err error) {
	timers, warmup := r.bench.scale.Timers, r.bench.scale.Warmup
	due, err := r.stack.makeBacklog(ctx, fireQueue, timers)
	if err != nil {
		return got, 0, err
	}
	before, err := r.stack.sweeperMetrics(ctx)
	if err != nil {
		return got, 0, err
	}
	waitUntil(ctx, due.Add(-warmup))
	over, done := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(over)
		done <- r.stack.awaitFired(ctx, before, timers)
	}()
	got, err = r.bench.window(ctx, r.stack, until{r.runner(), over}, warmup)
	if ferr := <-done; err == nil {
		err = ferr
	}
	return got, float64(timers) / time.Since(due).Seconds(), err
}

func (r *besideFireRow) report(out *outcome) {
	out.addFailures(r.with, r.without)
	out.add("throughput concurrent/alone", "", ratios(r.with, r.without, block.pushRate), atLeast(fireRate))
	out.add("push p99 concurrent/alone", "", ratios(r.with, r.without, block.pushP99), atMost(fireP99))
	out.addInfo("while timers fire", "msg/s", each(r.with, block.pushRate))
	out.addInfo("alone", "msg/s", each(r.without, block.pushRate))
	out.addInfo("push p99 concurrent", "ms", each(r.with, block.pushP99))
	out.addInfo("push p99 alone", "ms", each(r.without, block.pushP99))
	out.addInfo("longest push concurrent", "ms", each(r.with, block.pushMax))
	out.addInfo("longest push alone", "ms", each(r.without, block.pushMax))
	out.addInfo("fired during the pushes", "timers/s", r.fired)
	out.addInfo("block while timers fire", "s", each(r.with, func(b block) float64 { return b.elapsed.Seconds() }))
}

// until wraps a load so that it also stops when over is closed.
type until struct {
	runner
	over <-chan struct{}
}

func (u until) run(ctx context.Context, stop <-chan struct{}, w *window) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		select {
		case <-stop:
		case <-u.over:
		case <-ctx.Done():
		}
	}()
	u.runner.run(ctx, ended, w)
}
