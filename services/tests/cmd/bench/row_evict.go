package main

import (
	"bytes"
	"context"
	"fmt"
	"time"
)

const (
	evictQueue        = "evict"
	evictPollInterval = 20 * time.Millisecond
	evictPushInterval = 500 * time.Millisecond // between two messages
	// evictSlack is the allowed delay of an eviction. With a maximum wait of 10 seconds, the target
	// is 15.
	evictSlack = 5 * time.Second
	// evictLead is how long before the first eviction is due the maintainer starts, and begins to
	// sweep the backlog.
	evictLead    = 500 * time.Millisecond
	evictTimeout = 2 * time.Minute
)

// runEvict measures how promptly messages with a short maxWaitTimeSeconds are evicted while the
// maintainer deletes a large backlog of another queue.
func runEvict(ctx context.Context, b *bench, out *outcome) error {
	return b.single(ctx, func(s *stack) error {
		if err := s.makeStale(ctx, staleBulk(staleQueue, b.scale.Stale)); err != nil {
			return err
		}
		options := fmt.Sprintf(`{"maxWaitTimeSeconds":%d}`, int(b.scale.MaxWait.Seconds()))
		if err := s.configure(ctx, evictQueue, options); err != nil {
			return err
		}
		if err := s.configure(ctx, staleQueue, staleOn); err != nil {
			return err
		}
		if err := s.vacuum(ctx); err != nil {
			return err
		}
		e, err := newEvictions(b.scale, s.brokers[0].addr)
		if err != nil {
			return err
		}
		defer e.conn.close()
		if err := e.run(ctx, s, b.scale.MaxWait-evictLead); err != nil {
			return err
		}
		err = b.withMaintainer(ctx, s, nil, func() error { return e.run(ctx, s, evictTimeout) })
		if err != nil {
			return err
		}
		if !e.over() {
			return fmt.Errorf("%d of %d messages were not evicted within %s", len(e.pushed), e.total, evictTimeout)
		}
		if e.leftLast, err = s.duePartitions(ctx, staleQueue); err != nil {
			return err
		}
		limit := (b.scale.MaxWait + evictSlack).Seconds()
		out.add("push to eviction, longest", "s", []float64{e.longest.Seconds()}, atMost(limit))
		out.addInfo("push to eviction, shortest", "s", []float64{e.shortest.Seconds()})
		out.addInfo("backlog at the first eviction", "partitions", []float64{float64(e.leftFirst)})
		out.addInfo("backlog after the last one", "partitions", []float64{float64(e.leftLast)})
		return nil
	})
}

// evictions pushes one message per partition and records when each is evicted.
type evictions struct {
	conn   *conn
	load   *workload
	total  int
	began  time.Time
	sent   int
	pushed map[string]time.Time // push time by partition, until the message is evicted

	longest, shortest   time.Duration
	leftFirst, leftLast int // backlog partitions left at the first and after the last eviction
}

func newEvictions(sc scale, addr string) (*evictions, error) {
	load, err := newWorkload(shape{Queue: evictQueue, Batch: 1, Partitions: sc.Waiting})
	return &evictions{
		conn: &conn{addr: addr}, load: load, total: sc.Waiting, began: time.Now(), pushed: map[string]time.Time{},
	}, err
}

// run pushes and polls until the last message is evicted, or until the given time since e.began has
// passed.
func (e *evictions) run(ctx context.Context, s *stack, until time.Duration) error {
	for time.Since(e.began) < until {
		next := time.Now().Add(evictPollInterval)
		if e.sent < e.total && time.Since(e.began) >= time.Duration(e.sent)*evictPushInterval {
			if err := e.push(ctx); err != nil {
				return err
			}
		}
		if err := e.poll(ctx, s); err != nil {
			return err
		}
		if e.over() || !waitUntil(ctx, next) {
			break
		}
	}
	return ctx.Err()
}

// over reports whether every message was pushed and evicted.
func (e *evictions) over() bool { return e.sent == e.total && len(e.pushed) == 0 }

func (e *evictions) push(ctx context.Context) error {
	request := e.load.fill(nil, e.sent, newRand(e.sent), time.Now())
	a, err := e.conn.do(ctx, request)
	if err == nil && bytes.Count(a.body, queuedMark) != 1 {
		err = unexpected(request, a)
	}
	e.pushed[partitionName(e.sent)] = time.Now()
	e.sent++
	return err
}

// poll records the partitions whose message has been evicted.
func (e *evictions) poll(ctx context.Context, s *stack) error {
	const q = `SELECT COALESCE(array_agg(p.name), '{}') FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
		WHERE q.name = $1 AND p.log_start > p.last_offset AND p.last_offset >= 0`
	var gone []string
	if err := s.db.QueryRow(ctx, q, evictQueue).Scan(&gone); err != nil {
		return err
	}
	now := time.Now()
	for _, partition := range gone {
		at, waiting := e.pushed[partition]
		if !waiting {
			continue
		}
		if e.longest == 0 {
			e.shortest = now.Sub(at)
			var err error
			if e.leftFirst, err = s.duePartitions(ctx, staleQueue); err != nil {
				return err
			}
		}
		e.longest, e.shortest = max(e.longest, now.Sub(at)), min(e.shortest, now.Sub(at))
		delete(e.pushed, partition)
	}
	return nil
}
