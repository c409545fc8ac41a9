package retention

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/pgdb"
)

// together runs a shared step on the partitions, and then the steps of those that need their own. later
// lists the ones that did not fit into the shared step, and whole is false if time ran out.
func (s *sweep) together(ctx context.Context, v *queueState, partitions []uuid.UUID, stop func() bool) (later []uuid.UUID, whole bool, err error) {
	if len(partitions) == 1 {
		whole, err = s.oneByOne(ctx, v, partitions, stop)
		return nil, whole, err
	}
	began := time.Now()
	stepCtx, end := traceStep(ctx, s.name+" shared step", queueKey.String(v.plan.Name), partitionsKey.Int(len(partitions)))
	step, err := s.shared(stepCtx, v.plan, partitions, s.stepSize.rows)
	end(step.Deleted, err)
	if err != nil {
		whole, err = s.sharedFailed(ctx, v, partitions, stop, err)
		return nil, whole, err
	}
	took := time.Since(began)
	s.out.Partitions += int64(len(partitions) - len(step.Later) - len(step.Alone))
	s.unconsumedTime += share(took, len(step.Kept), len(partitions))
	for _, partition := range step.Kept {
		v.skip[partition] = struct{}{}
	}
	v.width = nextWidth(v.width, len(partitions), len(step.Later))
	s.stepped(ctx, v, Step{Deleted: step.Deleted, Messages: step.Messages, Bytes: step.Bytes}, took)
	whole, err = s.oneByOne(ctx, v, step.Alone, stop)
	return step.Later, whole, err
}

// nextWidth offers the next shared step about as many partitions as fitted into the last one, because
// the others were locked and read for nothing.
func nextWidth(width, offered, later int) int {
	if later > 0 {
		return max(2, offered-later)
	}
	return min(sharedPartitions, width+width/8+1)
}

// sharedFailed gives each partition of a failed shared step its own, so that a broken partition
// delays no other. The error is counted only if those steps do not find the partition that caused it.
func (s *sweep) sharedFailed(ctx context.Context, v *queueState, partitions []uuid.UUID, stop func() bool, cause error) (whole bool, err error) {
	cause = fmt.Errorf("%d partitions of queue %q: %w", len(partitions), v.plan.Name, cause)
	if ctx.Err() != nil || s.leader.lost() {
		return false, cause
	}
	if isTimeout(cause) {
		s.timedOut(ctx, cause)
		return s.oneByOne(ctx, v, partitions, stop)
	}
	failed := s.out.Failed
	if whole, err = s.oneByOne(ctx, v, partitions, stop); err == nil && s.out.Failed == failed && !pgdb.DiskFull(cause) {
		err = s.countError(ctx, cause)
	}
	return whole, err
}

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
func (s *sweep) quietStep(ctx context.Context, q QueuePlan, partitions []uuid.UUID) (SharedStep, error) {
	began := time.Now()
	stepCtx, end := traceStep(ctx, s.name+" shared step", partitionsKey.Int(len(partitions)))
	step, err := s.shared(stepCtx, q, partitions, s.stepSize.rows)
	end(step.Deleted, err)
	if err != nil {
		return step, err
	}
	s.out.Partitions += int64(len(partitions) - len(step.Later) - len(step.Alone))
	s.out.Rows += step.Deleted
	s.afterStep(ctx, step.Deleted, time.Since(began))
	return step, nil
}

// quietFailed handles the error of a quietStep, and returns it if the run must end. The turns of the
// step's queues may find the partition that caused it, so it is counted only after them.
func (s *sweep) quietFailed(ctx context.Context, partitions int, err error) error {
	err = fmt.Errorf("%d partitions of quiet queues: %w", partitions, err)
	switch {
	case ctx.Err() != nil || s.leader.lost():
		return err
	case isTimeout(err):
		s.timedOut(ctx, err)
	case !pgdb.DiskFull(err):
		s.quietErr = err
	}
	return nil
}
