package main

import (
	"context"
	"errors"
	"time"
)

const (
	besideQueue = "beside"
	besideRate  = 0.8 // minimum throughput, relative to no sweep
	besideP99   = 2   // maximum p99, relative to no sweep
	// besideInterval is the lock sampling interval. It is much shorter than a retention step;
	// sampling more often would disturb the measurement.
	besideInterval = 10 * time.Millisecond
	// besideRounds limits the rounds, because each one uses up part of the backlog.
	besideRounds = 3
	// These size the backlog. besideSpeed is an upper bound on the segments deleted per second, and
	// besideLead is how long the sweep runs before its block.
	besideSpeed = 35_000
	besideLead  = 500 * time.Millisecond
)

// runBeside compares pushes with and without a concurrent retention sweep. The pushes go to the
// partitions being swept, so that they can wait for retention's locks.
func runBeside(ctx context.Context, b *bench, out *outcome) error {
	f := flow{shape: w2Shape(), pushers: w2Pushers}
	f.shape.Queue = besideQueue
	return b.single(ctx, func(s *stack) error {
		rounds := min(b.scale.Rounds, besideRounds)
		needed := time.Duration(rounds) * (b.scale.Block + b.scale.Warmup + besideLead)
		if err := s.makeStale(ctx, staleBulk(besideQueue, max(b.scale.Stale, int(needed.Seconds()*besideSpeed)))); err != nil {
			return err
		}
		if err := s.configure(ctx, besideQueue, staleOn); err != nil {
			return err
		}
		if err := s.vacuum(ctx); err != nil {
			return err
		}
		load, err := newWorkload(f.shape)
		if err != nil {
			return err
		}
		r := &besideRow{bench: b, stack: s, runner: func() runner { return f.prepare(s, load) }}
		for i := range rounds {
			if err := r.round(ctx, i, rounds); err != nil {
				return err
			}
		}
		r.report(out)
		return nil
	})
}

// besideRow holds the state and the results of runBeside.
type besideRow struct {
	bench        *bench
	stack        *stack
	runner       func() runner
	with         []block
	without      []block
	swept        []float64     // segments deleted per second during the pushes
	step, waited time.Duration // the longest step and the longest lock wait
}

// round measures one block without a maintainer and one during which a new maintainer sweeps
// throughout. It then vacuums, so that autovacuum does not slow the next round.
func (r *besideRow) round(ctx context.Context, i, n int) error {
	progress("  round %d of %d: without the sweep", i+1, n)
	if err := r.stack.checkpoint(ctx); err != nil {
		return err
	}
	alone, _, err := r.block(ctx)
	if err != nil {
		return err
	}
	progress("  round %d of %d: during the sweep", i+1, n)
	if err := r.stack.checkpoint(ctx); err != nil {
		return err
	}
	err = r.bench.withMaintainer(ctx, r.stack, nil, func() error {
		if err := r.stack.awaitDeletion(ctx); err != nil {
			return err
		}
		beside, deleted, err := r.block(ctx)
		if err != nil {
			return err
		}
		partitions, err := r.stack.duePartitions(ctx, besideQueue)
		if err == nil && partitions == 0 {
			err = errors.New("the sweep ended before the block")
		}
		r.without, r.with = append(r.without, alone), append(r.with, beside)
		r.swept = append(r.swept, float64(deleted)/(beside.elapsed+r.bench.scale.Warmup).Seconds())
		return err
	})
	if err != nil {
		return err
	}
	return r.stack.vacuumSegments(ctx)
}

// block measures pushes, samples lock waits and counts the segments deleted meanwhile.
func (r *besideRow) block(ctx context.Context) (got block, deleted int64, err error) {
	before, _, err := r.stack.deletions(ctx)
	if err != nil {
		return got, 0, err
	}
	w := startWatch(ctx, r.stack.db, retentionLock, besideInterval, func(v lockSample) {
		r.step, r.waited = max(r.step, v.transaction), max(r.waited, v.waited)
	})
	got, err = r.bench.window(ctx, r.stack, r.runner(), r.bench.scale.Warmup)
	if werr := w.end(); err == nil {
		err = werr
	}
	if err != nil {
		return got, 0, err
	}
	after, _, err := r.stack.deletions(ctx)
	return got, after - before, err
}

func (r *besideRow) report(out *outcome) {
	out.addFailures(r.with, r.without)
	out.add("throughput concurrent/alone", "", ratios(r.with, r.without, block.pushRate), atLeast(besideRate))
	out.add("push p99 concurrent/alone", "", ratios(r.with, r.without, block.pushP99), atMost(besideP99))
	out.add("longest wait of a push/longest step", "", []float64{r.waited.Seconds() / max(r.step, time.Millisecond).Seconds()}, atMost(1))
	out.addInfo("longest wait of a push for retention", "ms", []float64{r.waited.Seconds() * 1000})
	out.addInfo("longest step", "ms", []float64{r.step.Seconds() * 1000})
	out.addInfo("during the sweep", "msg/s", each(r.with, block.pushRate))
	out.addInfo("alone", "msg/s", each(r.without, block.pushRate))
	out.addInfo("push p99 concurrent", "ms", each(r.with, block.pushP99))
	out.addInfo("push p99 alone", "ms", each(r.without, block.pushP99))
	out.addInfo("longest push concurrent", "ms", each(r.with, block.pushMax))
	out.addInfo("longest push alone", "ms", each(r.without, block.pushMax))
	out.addInfo("deleted during the pushes", "segments/s", r.swept)
}

// deletions returns the number of segments deleted so far and the number of steps. It relies on
// every segment holding staleMessages messages.
func (s *stack) deletions(ctx context.Context) (segments, steps int64, err error) {
	const q = `SELECT COALESCE(sum(messages_deleted), 0)::bigint, count(*) FROM queen.retention_history`
	err = s.db.QueryRow(ctx, q).Scan(&segments, &steps)
	return segments / staleMessages, steps, err
}

// duePartitions counts the partitions of a queue from which nothing has been deleted yet.
func (s *stack) duePartitions(ctx context.Context, queue string) (int, error) {
	const q = `SELECT count(*) FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
		WHERE q.name = $1 AND p.log_start = 0`
	var n int
	err := s.db.QueryRow(ctx, q, queue).Scan(&n)
	return n, err
}

// awaitDeletion waits for the next step that deletes something.
func (s *stack) awaitDeletion(ctx context.Context) error {
	_, before, err := s.deletions(ctx)
	if err != nil {
		return err
	}
	return s.await(ctx, "the first deletion", func() (bool, error) {
		_, steps, err := s.deletions(ctx)
		return steps > before, err
	})
}
