package main

import (
	"context"
	"fmt"
	"time"
)

const (
	// schedulesQueue holds both the timers and the schedules of the row.
	schedulesQueue = "schedules"
	// stagingProbes is how many probes of the staging loop are timed per block.
	stagingProbes = 200
)

// bulkSchedules turns the timers of a database into schedules with the same keys and payloads.
const bulkSchedules = `WITH t AS (DELETE FROM queen.log_timers RETURNING *)
	INSERT INTO queen.log_schedules (tenant_id, queue, schedule_key, "partition", cron, timezone, payload, next_at)
	SELECT t.tenant_id, t.queue, t.timer_key, t."partition", '@yearly', 'Europe/Berlin', convert_from(t.payload, 'UTF8'), t.deliver_at FROM t`

// runSchedules compares the cycles of an idle sweeper on schedules that are not due with those on as
// many timers. A cycle is one of the timer loop plus one probe of the staging loop, which finds
// schedules. Then all schedules become due at once.
func runSchedules(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStacks(ctx, []stackSpec{{brokers: 1}, {brokers: 1}}, func(stacks []*stack) error {
		for i, s := range stacks {
			if err := s.startWaiting(ctx, b.scale.Timers, i == 1); err != nil {
				return err
			}
		}
		var cycles [2][]float64
		var ratio []float64
		for round := range b.scale.Rounds {
			progress("  round %d of %d", round+1, b.scale.Rounds)
			for i, s := range stacks {
				ms, err := s.idleCycle(ctx, b.scale.Block)
				if err != nil {
					return err
				}
				cycles[i] = append(cycles[i], ms)
			}
			ratio = append(ratio, cycles[1][round]/cycles[0][round])
		}
		out.add("cycle, schedules/timers", "", ratio, atMost(1))
		out.addInfo("cycle with schedules", "ms", cycles[1])
		out.addInfo("cycle with timers", "ms", cycles[0])
		took, err := stacks[1].fireSchedules(ctx, b.scale.Timers)
		if err != nil {
			return err
		}
		out.addInfo("all due at once, into the log", "msg/s", []float64{float64(b.scale.Timers) / took.Seconds()})
		return nil
	})
}

// startWaiting writes n timers or schedules that are due tomorrow, and starts a sweeper.
func (s *stack) startWaiting(ctx context.Context, n int, schedules bool) error {
	if err := s.makeTimers(ctx, timerBulk{queue: schedulesQueue, timers: n, at: time.Now().Add(laterAhead), step: laterStep}); err != nil {
		return err
	}
	if schedules {
		for _, statement := range []string{bulkSchedules, "TRUNCATE queen.log_timers", "VACUUM (ANALYZE) queen.log_schedules"} {
			if _, err := s.db.Exec(ctx, statement); err != nil {
				return fmt.Errorf("write schedules: %w", err)
			}
		}
		// Without any timer, the timer loop would sleep through a whole block.
		if err := s.makeTimers(ctx, timerBulk{queue: schedulesQueue, timers: 1, at: time.Now().Add(laterAhead)}); err != nil {
			return err
		}
	}
	v, err := s.newSweeper(0, []string{laterEvery})
	if err != nil {
		return err
	}
	s.sweepers = append(s.sweepers, v)
	return v.start(ctx, s.testbed)
}

// idleCycle returns the mean length of a cycle during one block, in milliseconds.
func (s *stack) idleCycle(ctx context.Context, length time.Duration) (float64, error) {
	var timerLoop laterCycles
	if err := timerLoop.watch(ctx, s.sweepers[0], length); err != nil {
		return 0, err
	}
	began := time.Now()
	for range stagingProbes {
		if _, err := s.db.Exec(ctx, "SELECT queen.log_staged_probe_v1()"); err != nil {
			return 0, fmt.Errorf("probe: %w", err)
		}
	}
	return timerLoop.mean[0] + time.Since(began).Seconds()*1000/stagingProbes, nil
}

// fireSchedules makes all n schedules due at the same instant, and returns the time from then until
// the last message is in the log.
func (s *stack) fireSchedules(ctx context.Context, n int) (time.Duration, error) {
	due := time.Now().Add(backlogLeast + time.Duration(n)*backlogLead/10_000)
	if _, err := s.db.Exec(ctx, "UPDATE queen.log_schedules SET next_at = $1", due); err != nil {
		return 0, err
	}
	for stored := 0; stored < n; {
		if time.Since(due) > timeout {
			return 0, fmt.Errorf("%d of %d schedules were fired after %s", stored, n, timeout)
		}
		if !waitUntil(ctx, time.Now().Add(firedInterval)) {
			return 0, ctx.Err()
		}
		if err := s.db.QueryRow(ctx, "SELECT COALESCE(sum(last_offset + 1), 0) FROM queen.log_partitions").Scan(&stored); err != nil {
			return 0, err
		}
	}
	return time.Since(due), nil
}
