package main

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// runner is a load that can be measured, such as a flow or a baseline.
type runner interface {
	// run generates load until stop is closed, ctx ends or the load is complete.
	run(ctx context.Context, stop <-chan struct{}, w *window)
	// counts returns the messages pushed and acknowledged so far.
	counts() (pushed, acked int64)
	// report adds latencies and failures to the block. It is called after run returns.
	report(b *block)
}

// block is one measured interval of load.
type block struct {
	elapsed       time.Duration
	pushed, acked int64
	push          *hdrhistogram.Histogram // from due time to response, microseconds
	end           *hdrhistogram.Histogram // from due time to delivery
	pop           *hdrhistogram.Histogram // pops that returned messages
	used          usage
	failures      int64
	err           error
}

func (b block) pushRate() float64 { return float64(b.pushed) / b.elapsed.Seconds() }
func (b block) ackRate() float64  { return float64(b.acked) / b.elapsed.Seconds() }
func (b block) pushP99() float64  { return millis(b.push, 99) }
func (b block) pushMax() float64  { return millis(b.push, 100) }
func (b block) endP50() float64   { return millis(b.end, 50) }
func (b block) endP99() float64   { return millis(b.end, 99) }
func (b block) popP99() float64   { return millis(b.pop, 99) }

// rate is the throughput: acknowledged messages, or pushed ones if there are no consumers.
func (b block) rate() float64 { return b.messages() / b.elapsed.Seconds() }

// p99 is the end-to-end latency, or the request latency if the load only pushes or only pops.
func (b block) p99() float64 {
	for _, v := range []float64{b.endP99(), b.pushP99()} {
		if !math.IsNaN(v) {
			return v
		}
	}
	return b.popP99()
}

// messages is the divisor of the per-message costs: acknowledged messages, or pushed ones if there
// are no consumers.
func (b block) messages() float64 {
	if b.acked > 0 {
		return float64(b.acked)
	}
	return float64(max(b.pushed, 1))
}

func (b block) serverCPU() float64   { return b.brokerCPU() + b.postgresCPU() }
func (b block) brokerCPU() float64   { return b.used.brokerCPU * 1e6 / b.messages() }
func (b block) sweeperCPU() float64  { return b.used.sweeperCPU * 1e6 / b.messages() }
func (b block) postgresCPU() float64 { return b.used.postgresCPU * 1e6 / b.messages() }
func (b block) driverCPU() float64   { return b.used.driverCPU * 1e6 / b.messages() }
func (b block) walBytes() float64    { return b.used.walBytes / b.messages() }
func (b block) commits() float64     { return b.used.commits / b.messages() }

// millis returns a percentile in milliseconds, or NaN for an empty histogram.
func millis(h *hdrhistogram.Histogram, q float64) float64 {
	if h == nil || h.TotalCount() == 0 {
		return math.NaN()
	}
	return float64(h.ValueAtQuantile(q)) / 1000
}

// variant is one side of a comparison. make creates a new load for each block.
type variant struct {
	name  string
	stack *stack
	make  func() runner
}

// alternate measures each variant once per round, so that background noise affects all of them
// about equally. It returns the blocks of each variant.
func (b *bench) alternate(ctx context.Context, variants ...variant) ([][]block, error) {
	blocks := make([][]block, len(variants))
	for round := range b.scale.Rounds {
		for i, c := range variants {
			progress("  round %d of %d: %s", round+1, b.scale.Rounds, c.name)
			got, err := b.measure(ctx, c.stack, c.make())
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
			blocks[i] = append(blocks[i], got)
		}
	}
	return blocks, nil
}

// repeat measures one load in several blocks.
func (b *bench) repeat(ctx context.Context, c variant) ([]block, error) {
	var blocks []block
	for i := range b.scale.Blocks {
		progress("  block %d of %d: %s", i+1, b.scale.Blocks, c.name)
		got, err := b.measure(ctx, c.stack, c.make())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
		blocks = append(blocks, got)
	}
	return blocks, nil
}

// measure runs a load and measures one block after a warm-up. It runs a checkpoint first, so that
// the block does not flush the dirty pages of an earlier load.
func (b *bench) measure(ctx context.Context, s *stack, r runner) (block, error) {
	if err := s.checkpoint(ctx); err != nil {
		return block{}, err
	}
	return b.window(ctx, s, r, b.scale.Warmup)
}

// window starts a load and measures one block of it, without a checkpoint.
func (b *bench) window(ctx context.Context, s *stack, r runner, warmup time.Duration) (block, error) {
	stop, done, w := make(chan struct{}), make(chan struct{}), newWindow()
	go func() {
		defer close(done)
		r.run(ctx, stop, w)
	}()
	got, err := b.between(ctx, s, r, w, warmup, done)
	close(stop)
	<-done
	if err == nil {
		err = ctx.Err()
	}
	r.report(&got)
	if err == nil && got.pushed == 0 && got.acked == 0 && got.err != nil {
		err = fmt.Errorf("nothing succeeded, %d failed: %w", got.failures, got.err)
	}
	return got, err
}

// between reads the counters at the start and the end of the block.
func (b *bench) between(ctx context.Context, s *stack, r runner, w *window, warmup time.Duration, done <-chan struct{}) (block, error) {
	wait(ctx, warmup, done)
	before, err := s.usage(ctx)
	if err != nil {
		return block{}, err
	}
	began := time.Now()
	pushed, acked := r.counts()
	w.open(began)
	wait(ctx, b.scale.Block, done)
	ended := time.Now()
	w.close(ended)
	var got block
	got.elapsed = ended.Sub(began)
	got.pushed, got.acked = r.counts()
	got.pushed, got.acked = got.pushed-pushed, got.acked-acked
	after, err := s.usage(ctx)
	got.used = after.minus(before)
	return got, err
}

// wait sleeps for d, or until the load is complete or ctx ends.
func wait(ctx context.Context, d time.Duration, done <-chan struct{}) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-done:
	case <-ctx.Done():
	}
}
