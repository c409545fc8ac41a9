package main

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// once sends one request to the first broker and expects the given status.
func (s *stack) once(ctx context.Context, request []byte, status int) error {
	c := newClient(s.addrs()[:1], 0)
	defer c.close()
	_, err := c.expect(ctx, request, status)
	return err
}

// register creates a consumer group on a queue that has no messages yet.
func (s *stack) register(ctx context.Context, queue string) error {
	return s.registerGroups(ctx, queue, 1)
}

func (s *stack) registerGroups(ctx context.Context, queue string, groups int) error {
	for g := range groups {
		if err := s.once(ctx, popRequest(queue, groupName(g), 1, 1, 0, ""), http.StatusNoContent); err != nil {
			return err
		}
	}
	return nil
}

// configure sets a queue's options (a JSON object).
func (s *stack) configure(ctx context.Context, queue, options string) error {
	body := fmt.Sprintf(`{"queue":%q,"options":%s}`, queue, options)
	return s.once(ctx, newRequest(http.MethodPost, "/api/v1/configure", body), http.StatusOK)
}

// runOnce runs a flow with a fixed number of requests, without measuring it.
func (s *stack) runOnce(ctx context.Context, f flow) error {
	load, err := newWorkload(f.shape)
	if err != nil {
		return err
	}
	r := f.prepare(s, load)
	r.run(ctx, make(chan struct{}), newWindow())
	var b block
	r.report(&b)
	if b.failures > 0 {
		return fmt.Errorf("prepare %s: %d failed: %w", f.shape.Queue, b.failures, b.err)
	}
	return ctx.Err()
}

// Creating partitions is not measured, so it uses large requests. One push still needs few enough
// transactions to meet its deadline on a busy machine.
const (
	prepareBatch      = 250
	preparePartitions = 256 // per pop
)

// makePartitions creates partitions through the API: it registers the group, pushes one message to
// every partition and consumes it.
func (s *stack) makePartitions(ctx context.Context, queue string, partitions int) error {
	progress("  creating %d partitions in %s", partitions, queue)
	began := time.Now()
	if err := s.register(ctx, queue); err != nil {
		return err
	}
	batch := min(prepareBatch, partitions)
	err := s.runOnce(ctx, flow{
		shape:   shape{Queue: queue, Batch: batch, Partitions: partitions, Spread: true},
		pushers: 4, requests: int64((partitions + batch - 1) / batch), setup: true,
		groups: 1, consumers: 4, popBatch: 4 * prepareBatch, popPartitions: preparePartitions,
	})
	if err != nil {
		return err
	}
	progress("  created in %s", time.Since(began).Round(time.Second/10))
	return s.vacuum(ctx)
}

// vacuum runs VACUUM and ANALYZE, so that autovacuum does not start during a block.
func (s *stack) vacuum(ctx context.Context) error {
	_, err := s.db.Exec(ctx, "VACUUM (ANALYZE)")
	return err
}
