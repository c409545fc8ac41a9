package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	moveRatio      = 0.25 // least rate of moving, relative to the pushes of w2
	movePartitions = 100

	sentQueue       = "sent"
	sentBusyLimit   = 100 // milliseconds
	sentSilentLimit = 1100
	// sentSilence is the number of check intervals after which a sweeper polls only once a second.
	sentSilence = 6
	// idleProbesLimit is one probe a second, plus the error of timing them by scrapes.
	idleProbesLimit = 1.01
	timedProbes     = 10

	seriesStagingProbes = "queen_staging_probes_total"
)

// runMove compares the moving of a backlog that one transaction has sent with the pushes of w2.
func runMove(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStack(ctx, hinted, func(s *stack) error {
		load, err := newWorkload(w2Shape())
		if err != nil {
			return err
		}
		var pushed, moved []block
		rounds := min(b.scale.Rounds, backlogRounds)
		for i := range rounds {
			progress("  round %d of %d", i+1, rounds)
			p, err := b.measure(ctx, s, flow{shape: w2Shape(), pushers: w2Pushers}.prepare(s, load))
			if err != nil {
				return err
			}
			m, err := s.moveBacklog(ctx, fmt.Sprint("move-", i), 2*b.scale.Timers)
			if err != nil {
				return err
			}
			pushed, moved = append(pushed, p), append(moved, m)
		}
		out.addFailures(pushed)
		out.add("moved/pushed", "", ratios(moved, pushed, block.pushRate), atLeast(moveRatio))
		out.addInfo("moved", "msg/s", each(moved, block.pushRate))
		out.addInfo("pushed", "msg/s", each(pushed, block.pushRate))
		out.addInfo("sweeper", "µs/msg", each(moved, block.sweeperCPU))
		out.addInfo("postgres", "µs/msg", each(moved, block.postgresCPU))
		return s.printWarnings()
	})
}

// moveBacklog sends n messages to a new queue in one transaction. The block lasts from its commit until
// the last of them is in the log.
func (s *stack) moveBacklog(ctx context.Context, queue string, n int) (moved block, err error) {
	ctx, cancel := context.WithTimeout(ctx, spoolTimeout)
	defer cancel()
	payloads := make([]string, distinctBodies)
	for i := range payloads {
		p, err := newPayload(payloadBytes)
		if err != nil {
			return moved, err
		}
		payloads[i] = string(p)
	}
	tx, err := s.db.Begin(ctx)
	if err != nil {
		return moved, err
	}
	defer func() { _ = tx.Rollback(ctx) }()
	const fill = `SELECT count(queen.send($1, ($2::TEXT[])[1 + g / $4 % $5]::JSONB, 'p' || g % $4)) FROM generate_series(0, $3::INT - 1) AS g`
	if _, err := tx.Exec(ctx, fill, queue, payloads, n, movePartitions, len(payloads)); err != nil {
		return moved, err
	}
	// Another message makes the sweeper poll often, so that its idle second is not measured.
	if err := s.checkpoint(ctx); err != nil {
		return moved, err
	}
	if _, err := s.db.Exec(ctx, `SELECT queen.send($1, '1')`, queue+"-wake"); err != nil {
		return moved, err
	}
	if err := s.awaitStored(ctx, queue+"-wake", 1); err != nil {
		return moved, err
	}
	before, err := s.usage(ctx)
	if err = errors.Join(err, tx.Commit(ctx)); err != nil {
		return moved, err
	}
	began := time.Now()
	if err := s.awaitStored(ctx, queue, n); err != nil {
		return moved, err
	}
	moved = block{elapsed: time.Since(began), pushed: int64(n)}
	after, err := s.usage(ctx)
	moved.used = after.minus(before)
	return moved, err
}

// awaitStored waits until a queue has n messages.
func (s *stack) awaitStored(ctx context.Context, queue string, n int) error {
	const count = `SELECT COALESCE(sum(p.last_offset + 1), 0)::BIGINT FROM queen.log_partitions AS p
		JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1`
	for stored := 0; ; wait(ctx, 20*time.Millisecond, nil) {
		if err := s.db.QueryRow(ctx, count, queue).Scan(&stored); err != nil || stored == n {
			return err
		}
		if stored > n {
			return fmt.Errorf("%d messages were sent and %d stored", n, stored)
		}
	}
}

// runSent measures the time from the call of queen.send to the delivery at a parked pop, and the rate of
// the sweeper's probes before the first call. After a silence, each message is sent just after a probe,
// which is the worst case.
func runSent(ctx context.Context, b *bench, out *outcome) error {
	return b.testbed.withStack(ctx, hinted, func(s *stack) error {
		rate, err := s.idleProbes(ctx, timedProbes)
		if err != nil {
			return err
		}
		// The probe of timers waits for the mesh.
		h, err := newTimerProbe(ctx, s, delay0Limit*time.Millisecond, hopParks)
		if err != nil {
			return err
		}
		defer h.close()
		if err := errors.Join(h.awaitMesh(ctx, meshChecks*b.scale.CheckInterval), s.register(ctx, sentQueue)); err != nil {
			return err
		}
		busy, silent := newHistogram(), newHistogram()
		for i := range 1 + b.scale.Hops {
			d, err := s.sendHop(ctx, h.to, func() error {
				wait(ctx, minParkTime+time.Duration(newRand(i).Int64N(int64(hopParks))), nil)
				return nil
			})
			if err != nil {
				return err
			}
			if i > 0 { // the first message ends the silence
				_ = busy.RecordValue(max(d.Microseconds(), 1))
			}
		}
		for i := range b.scale.Rounds {
			progress("  silence %d of %d", i+1, b.scale.Rounds)
			wait(ctx, sentSilence*b.scale.CheckInterval, nil)
			d, err := s.sendHop(ctx, h.to, func() error { return s.awaitProbe(ctx) })
			if err != nil {
				return err
			}
			_ = silent.RecordValue(max(d.Microseconds(), 1))
		}
		out.add("send to delivery p99", "ms", []float64{millis(busy, 99)}, under(sentBusyLimit))
		out.addInfo("send to delivery p50", "ms", []float64{millis(busy, 50)})
		out.add("after a silence, longest", "ms", []float64{millis(silent, 100)}, atMost(sentSilentLimit))
		out.add("probes without any send", "/s", []float64{rate}, atMost(idleProbesLimit))
		return nil
	})
}

// sendHop parks a pop, calls pause, and times one message from queen.send to that pop.
func (s *stack) sendHop(ctx context.Context, to *conn, pause func() error) (time.Duration, error) {
	pop := popRequest(sentQueue, groupName(0), 1, 1, requestTimeout/2, "&autoAck=true")
	if err := errors.Join(to.send(ctx, pop), pause()); err != nil {
		return 0, err
	}
	began := time.Now()
	var id string
	if err := s.db.QueryRow(ctx, `SELECT queen.send($1, '{"n": 1}')::TEXT`, sentQueue).Scan(&id); err != nil {
		return 0, err
	}
	a, err := to.receive()
	if err == nil && !bytes.Contains(a.body, []byte(id)) {
		err = unexpected(pop, a)
	}
	return time.Since(began), err
}

// idleProbes times n probes of the staging loop and returns their rate.
func (s *stack) idleProbes(ctx context.Context, n int) (float64, error) {
	err := s.awaitProbe(ctx)
	began := time.Now()
	for i := 0; i < n && err == nil; i++ {
		err = s.awaitProbe(ctx)
	}
	return float64(n) / time.Since(began).Seconds(), err
}

// awaitProbe returns just after the next probe of the staging loop.
func (s *stack) awaitProbe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	before, err := s.sweepers[0].metrics(ctx)
	for probes := 0.0; err == nil && probes == 0; {
		if !waitUntil(ctx, time.Now().Add(5*time.Millisecond)) {
			return fmt.Errorf("wait for a probe of the staging loop: %w", ctx.Err())
		}
		var now series
		if now, err = s.sweepers[0].metrics(ctx); err == nil {
			probes, err = now.since(before, seriesStagingProbes)
		}
	}
	return err
}
