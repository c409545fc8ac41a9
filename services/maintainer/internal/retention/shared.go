package retention

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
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
	s.heldTime += share(took, len(step.Kept), len(partitions))
	for _, partition := range step.Kept {
		v.skip[partition] = struct{}{}
	}
	v.width = nextWidth(v.width, len(partitions), len(step.Later))
	s.stepped(ctx, v, store.Step{Deleted: step.Deleted, Messages: step.Messages, Bytes: step.Bytes}, took)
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

// sharedFailed gives each partition of a failed shared step its own, so that a broken partition holds
// up no other. The error is counted only if those steps do not find the partition that caused it.
func (s *sweep) sharedFailed(ctx context.Context, v *queueState, partitions []uuid.UUID, stop func() bool, cause error) (whole bool, err error) {
	cause = fmt.Errorf("%d partitions of queue %q: %w", len(partitions), v.plan.Name, cause)
	if ctx.Err() != nil || s.lost() {
		return false, cause
	}
	if isTimeout(cause) {
		s.timedOut(ctx, cause)
		return s.oneByOne(ctx, v, partitions, stop)
	}
	failed := s.out.Failed
	if whole, err = s.oneByOne(ctx, v, partitions, stop); err == nil && s.out.Failed == failed && !diskFull(cause) {
		err = s.countError(ctx, cause)
	}
	return whole, err
}
