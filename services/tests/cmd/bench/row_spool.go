package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"time"
)

const (
	spoolRatio      = 0.5  // least drain rate, relative to the pushes of w2
	spoolRequests   = 3000 // of 100 messages, per drain of w2
	spoolSpread     = 500  // the same with one message per partition
	spoolPartitions = 10_000
	spoolTimeout    = 2 * time.Minute
)

// runSpool compares the drain of a spool, which push maintenance has filled, with direct pushes of
// the same requests to the same broker.
func runSpool(ctx context.Context, b *bench, out *outcome) error {
	spec := stackSpec{brokers: 1, env: []string{"FILE_BUFFER_DIR=" + filepath.Join(b.testbed.dir, "spool"), "FILE_BUFFER_FLUSH_MS=5", "LOG_LEVEL=error"}}
	return b.testbed.withStack(ctx, spec, func(s *stack) error {
		if err := b.drains(ctx, s, out, "w2", w2Shape(), spoolRequests, atLeast(spoolRatio)); err != nil {
			return err
		}
		spread := shape{Queue: "spread", Batch: w2Batch, Partitions: min(spoolPartitions, b.scale.Partitions), Spread: true, Random: true}
		if err := s.makePartitions(ctx, spread.Queue, spread.Partitions); err != nil {
			return err
		}
		return b.drains(ctx, s, out, "spread", spread, spoolSpread, target{})
	})
}

// drains alternates between direct pushes and a drain of the given number of requests.
func (b *bench) drains(ctx context.Context, s *stack, out *outcome, name string, sh shape, requests int, want target) error {
	load, err := newWorkload(sh)
	if err != nil {
		return err
	}
	direct := flow{shape: sh, pushers: w2Pushers}
	fill := flow{shape: sh, pushers: w2Pushers, requests: int64(requests / b.scale.RateDivisor), status: []byte(`"status":"buffered"`)}
	var pushed, filled, drained []block
	rounds := min(b.scale.Rounds, backlogRounds)
	for i := range rounds {
		progress("  round %d of %d: %s", i+1, rounds, name)
		p, err := b.measure(ctx, s, direct.prepare(s, load))
		if err != nil {
			return err
		}
		f, d, err := s.fillAndDrain(ctx, fill.prepare(s, load))
		if err != nil {
			return err
		}
		pushed, filled, drained = append(pushed, p), append(filled, f), append(drained, d)
	}
	out.addFailures(pushed, filled)
	out.add("drain/pushes, "+name, "", ratios(drained, pushed, block.pushRate), want)
	out.addInfo("drained, "+name, "msg/s", each(drained, block.pushRate))
	out.addInfo("pushed, "+name, "msg/s", each(pushed, block.pushRate))
	out.addInfo("buffered, "+name, "msg/s", each(filled, block.pushRate))
	return nil
}

// fillAndDrain runs a load during push maintenance and times the drain that follows.
func (s *stack) fillAndDrain(ctx context.Context, fill *flowRun) (filled, drained block, err error) {
	ctx, cancel := context.WithTimeout(ctx, spoolTimeout)
	defer cancel()
	c := newClient(s.addrs(), 0)
	defer c.close()
	hold := func(on bool) error {
		_, err := c.expect(ctx, newRequest(http.MethodPost, "/api/v1/system/maintenance", fmt.Sprintf(`{"enabled":%t}`, on)), http.StatusOK)
		return err
	}
	var before, after int64
	const total = `SELECT sum(last_offset + 1)::BIGINT FROM queen.log_partitions`
	if err := errors.Join(hold(true), s.db.QueryRow(ctx, total).Scan(&before)); err != nil {
		return filled, drained, err
	}
	began := time.Now()
	fill.run(ctx, nil, newWindow())
	filled.elapsed = time.Since(began)
	filled.pushed, _ = fill.counts()
	fill.report(&filled)
	if err := s.checkpoint(ctx); err != nil {
		return filled, drained, err
	}

	began, err = time.Now(), hold(false)
	for status := newRequest(http.MethodGet, "/api/v1/status/buffers", ""); err == nil; wait(ctx, 10*time.Millisecond, nil) {
		var a response
		if a, err = c.expect(ctx, status, http.StatusOK); bytes.Contains(a.body, []byte(`"pending":0,`)) {
			break
		}
	}
	drained = block{elapsed: time.Since(began), pushed: filled.pushed}
	if err = errors.Join(err, s.db.QueryRow(ctx, total).Scan(&after)); err == nil && after-before != filled.pushed {
		err = fmt.Errorf("%d messages were buffered and %d stored", filled.pushed, after-before)
	}
	return filled, drained, err
}
