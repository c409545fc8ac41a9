package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	idleQueue  = "idle"
	idleCycle  = 250 // milliseconds
	idleAge    = 10 * time.Minute
	idleUntil  = 5 * time.Minute
	heldQueue  = "held"
	heldCycle  = 1000 // milliseconds
	heldAge    = 50 * time.Minute
	heldCycles = 2 // the target applies from this cycle on

	// idleOn enables every retention rule, with limits that no message has reached.
	idleOn = `{"retentionEnabled":true,"retentionSeconds":86400,"completedRetentionSeconds":43200,"maxWaitTimeSeconds":86400}`
	heldOn = `{"retentionEnabled":true,"completedRetentionSeconds":60}`
)

// runIdle measures cycles that have nothing to delete. The first cycle of each minute rescans some
// partitions to verify their watermarks, so it is reported separately.
func runIdle(ctx context.Context, b *bench, out *outcome) error {
	return b.single(ctx, func(s *stack) error {
		many := bulk{queue: idleQueue, partitions: b.scale.IdlePartitions, segments: 1, messages: 1, age: idleAge, until: idleUntil, groups: 1}
		if err := s.makeMany(ctx, many, idleOn); err != nil {
			return err
		}
		rescan, rescanned, err := b.measureCycle(ctx, s)
		if err != nil {
			return err
		}
		var elapsed, touched []float64
		for i := range b.scale.Cycles {
			progress("  cycle %d of %d", i+1, b.scale.Cycles)
			ms, rows, err := b.measureCycle(ctx, s)
			if err != nil {
				return err
			}
			elapsed, touched = append(elapsed, ms), append(touched, rows)
		}
		out.add("cycle", "ms", elapsed, under(idleCycle))
		out.add("segment rows touched, maximum", "", []float64{slices.Max(touched)}, atMost(0))
		out.addInfo("cycle with the periodic rescan", "ms", []float64{rescan})
		out.addInfo("segment rows touched by the rescan", "", []float64{rescanned})
		return nil
	})
}

// makeMany writes partitions with small segments and registers their consumer groups.
func (s *stack) makeMany(ctx context.Context, k bulk, options string) error {
	progress("  creating %d partitions of %s", k.partitions, k.queue)
	if err := s.configure(ctx, k.queue, options); err != nil {
		return err
	}
	if err := s.registerGroups(ctx, k.queue, k.groups); err != nil {
		return err
	}
	if err := k.write(ctx, s.db, func() ([]byte, error) { return newPayload(payloadBytes) }); err != nil {
		return err
	}
	return s.vacuum(ctx)
}

// measureCycle runs one cycle and returns its duration in milliseconds and the number of segment
// rows that it touched.
func (b *bench) measureCycle(ctx context.Context, s *stack) (ms, rows float64, err error) {
	before, err := s.touched(ctx)
	if err != nil {
		return 0, 0, err
	}
	cycle, err := b.runCycle(ctx, s)
	if err != nil {
		return 0, 0, err
	}
	after, err := s.touched(ctx)
	return cycle.ElapsedMs, after - before, err
}

// touched returns the number of segment rows read or changed so far. PostgreSQL may not publish a
// session's counters until it ends, so this first waits for the maintainer's sessions to close.
func (s *stack) touched(ctx context.Context) (float64, error) {
	if err := s.awaitNoMaintainer(ctx); err != nil {
		return 0, err
	}
	const q = `WITH t AS (
			SELECT oid FROM pg_class WHERE oid = 'queen.log_segments'::regclass
			UNION ALL SELECT reltoastrelid FROM pg_class WHERE oid = 'queen.log_segments'::regclass
		)
		SELECT ((SELECT sum(seq_tup_read + n_tup_ins + n_tup_upd + n_tup_del) FROM pg_stat_all_tables WHERE relid IN (SELECT oid FROM t))
			+ (SELECT sum(idx_tup_read) FROM pg_stat_all_indexes WHERE relid IN (SELECT oid FROM t)))::float8`
	var n float64
	err := s.db.QueryRow(ctx, q).Scan(&n)
	return n, err
}

func (s *stack) awaitNoMaintainer(ctx context.Context) error {
	const q = `SELECT NOT EXISTS (SELECT FROM pg_stat_activity
		WHERE datname = current_database() AND application_name LIKE 'queen-maintainer%')`
	return s.await(ctx, "the maintainer's connections", func() (gone bool, err error) {
		err = s.db.QueryRow(ctx, q).Scan(&gone)
		return gone, err
	})
}

// cycleMsg is the maintainer's log message for a completed cycle.
const cycleMsg = "swept"

// cycleLine holds the fields of that log line.
type cycleLine struct {
	ElapsedMs float64 `json:"elapsed_ms"`
}

// runHeld measures cycles in which nothing can be deleted, because one group has not read any
// partition.
func runHeld(ctx context.Context, b *bench, out *outcome) error {
	return b.single(ctx, func(s *stack) error {
		many := bulk{
			queue: heldQueue, partitions: b.scale.IdlePartitions, segments: 1, messages: 1, age: heldAge, until: heldAge / 2,
			groups: 2, unread: 1,
		}
		if err := s.makeMany(ctx, many, heldOn); err != nil {
			return err
		}
		var cycles []cycleLine
		err := b.withMaintainer(ctx, s, nil, func() (err error) {
			cycles, err = s.awaitCycles(ctx, heldCycles+b.scale.Cycles)
			return err
		})
		if err != nil {
			return err
		}
		left, err := s.left(ctx, heldQueue)
		if err == nil && left != many.total() {
			err = fmt.Errorf("%d of %d segments are left, but none should have been deleted", left, many.total())
		}
		if err != nil {
			return err
		}
		var ms []float64
		for _, c := range cycles {
			ms = append(ms, c.ElapsedMs)
		}
		out.add("second cycle", "ms", ms[1:2], under(heldCycle))
		out.add("longest of the cycles after it", "ms", []float64{slices.Max(ms[heldCycles:])}, under(heldCycle))
		out.addInfo("first cycle", "ms", ms[:1])
		return nil
	})
}

// awaitCycles waits until the maintainer has completed n cycles.
func (s *stack) awaitCycles(ctx context.Context, n int) ([]cycleLine, error) {
	var cycles []cycleLine
	err := s.await(ctx, "cycles", func() (_ bool, err error) {
		cycles, err = logLines[cycleLine](s.maintainer, withMessage(cycleMsg))
		return len(cycles) >= n, err
	})
	return cycles, err
}
