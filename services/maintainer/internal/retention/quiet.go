package retention

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
)

// window holds the queues of a sidecar purge that have the same window. Their cutoffs are equal, so a
// shared step can take partitions of all of them.
type window struct {
	unread []*queueState // in the order of their turns
	width  int           // partitions to offer to the next shared step
}

// groupByWindow assigns a window to each queue that has it in common with another. A queue with
// partitions to retry needs a turn of its own anyway.
func groupByWindow(queues []*queueState) {
	byCutoff := map[int64][]*queueState{}
	for _, v := range queues {
		if len(v.retries) == 0 {
			cutoff := v.plan.Txns.UnixMicro()
			byCutoff[cutoff] = append(byCutoff[cutoff], v)
		}
	}
	for _, members := range byCutoff {
		if len(members) == 1 {
			continue
		}
		w := &window{unread: members, width: sharedPartitions}
		for _, v := range members {
			v.window = w
		}
	}
}

// sweepQuiet runs shared steps on the next quiet queues of a window, and marks those that it finishes as done.
// It waits for no partition's lock. The other queues keep their turns, in which their deep, locked or broken
// partitions delay no other queue.
func (s *sweep) sweepQuiet(ctx context.Context, w *window) error {
	todo, owners, err := s.readQuiet(ctx, w)
	if err != nil {
		return err
	}
	var left []uuid.UUID
	for len(todo) > 0 {
		n := min(len(todo), w.width, s.stepSize.partitions())
		step, err := s.quietStep(ctx, owners[todo[0]].plan, todo[:n])
		if err != nil {
			if err := s.quietFailed(ctx, n, err); err != nil {
				return err
			}
			break
		}
		w.width = nextWidth(w.width, n, len(step.Later))
		left, todo = append(left, step.Alone...), slices.Concat(step.Later, todo[n:])
		if s.budget.over(s.busy()) {
			break
		}
	}
	for _, partition := range slices.Concat(left, todo) {
		owners[partition].done = false
	}
	return nil
}

// readQuiet reads the first page of the window's next queues, for one time slice or until their due partitions
// fill a shared step. It leaves out a queue that fills one by itself, and marks the others as done.
func (s *sweep) readQuiet(ctx context.Context, w *window) (due []uuid.UUID, owners map[uuid.UUID]*queueState, err error) {
	owners = map[uuid.UUID]*queueState{}
	until := time.Now().Add(QueueSlice)
	for len(w.unread) > 0 && len(due) < sharedPartitions && time.Now().Before(until) {
		v := w.unread[0]
		w.unread, v.window = w.unread[1:], nil
		page, _, err := s.readPage(ctx, v, keyRange{})
		if err != nil {
			return nil, nil, err
		}
		if page.Examined >= sharedPartitions {
			continue
		}
		v.done = true
		for _, partition := range page.Due {
			if !s.retryList.has(v.plan.Queue, partition) {
				due, owners[partition] = append(due, partition), v
			}
		}
	}
	return due, owners, nil
}

// quietStep runs one shared step with the cutoff of q, on partitions of any queues, and records its result.
func (s *sweep) quietStep(ctx context.Context, q store.QueuePlan, partitions []uuid.UUID) (store.SharedStep, error) {
	began := time.Now()
	stepCtx, end := traceStep(ctx, s.name+" shared step", partitionsKey.Int(len(partitions)))
	step, err := s.shared(stepCtx, q, partitions, s.stepSize.rows)
	end(step.Deleted, err)
	if err != nil {
		return step, err
	}
	s.out.Partitions += int64(len(partitions) - len(step.Later) - len(step.Alone))
	s.out.Rows += step.Deleted
	s.pace(ctx, step.Deleted, time.Since(began))
	return step, nil
}

// quietFailed handles the error of a quietStep, and returns it if the run must end. The turns of the
// step's queues may find the partition that caused it, so it is counted only after them.
func (s *sweep) quietFailed(ctx context.Context, partitions int, err error) error {
	err = fmt.Errorf("%d partitions of quiet queues: %w", partitions, err)
	switch {
	case ctx.Err() != nil || s.lost():
		return err
	case isTimeout(err):
		s.timedOut(ctx, err)
	case !diskFull(err):
		s.quietErr = err
	}
	return nil
}
