package admin

import (
	"context"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// inSteps runs a change to a group from the given step to its last one.
func (s *Service) inSteps(
	ctx context.Context, verb string, step store.GroupStep, next func(context.Context, store.GroupStep) (store.GroupStep, error),
) (_ store.GroupStep, err error) {
	for more := true; more; more = err == nil && step.More {
		step, err = entry.InSlot(ctx, s.deps.Slots, verb, func(ctx context.Context) (store.GroupStep, error) { return next(ctx, step) })
	}
	return step, err
}
