package admin

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// Groups is the part of the store that changes consumer groups.
type Groups interface {
	Subscribe(ctx context.Context, tenant uuid.UUID, group string, at time.Time) (store.RawJSON, error)
	GroupQueues(ctx context.Context, tenant uuid.UUID, group string) ([]string, error)
	DeleteGroupLabels(ctx context.Context, tenant uuid.UUID, group string, metadata bool) (store.GroupStep, error)
	DeleteGroupStep(ctx context.Context, tenant uuid.UUID, queue, group string, metadata bool, step store.GroupStep) (store.GroupStep, error)

	PreviewSeek(ctx context.Context, tenant uuid.UUID, queue string, partition *string, group string, to store.SeekTo) (store.RawJSON, error)
	SeekStep(ctx context.Context, tenant uuid.UUID, queue, group string, to store.SeekTo, step store.GroupStep) (store.GroupStep, error)
	SeekPartition(ctx context.Context, tenant uuid.UUID, queue, partition, group string, to store.SeekTo) (store.RawJSON, error)

	Pause(ctx context.Context, at store.Scope, until time.Time) (store.RawJSON, error)
	ResumePartition(ctx context.Context, at store.Scope) (store.RawJSON, error)
	ResumeStep(ctx context.Context, at store.Scope, step store.GroupStep) (store.GroupStep, error)
}

// Subscribe changes the time from which a group reads, in all of its queues.
func (s *Service) Subscribe(ctx context.Context, call *entry.Call, group string, from time.Time) (store.RawJSON, error) {
	if _, err := enterGroup(call, entry.ControlGroup, Scope{Group: group}); err != nil {
		return nil, err
	}
	if err := call.CheckConsumer(ctx, group); err != nil {
		return nil, err
	}
	return s.deps.Slots.Run(ctx, "subscription update", entry.ErrProcedure, func(ctx context.Context) (store.RawJSON, error) {
		return s.deps.Groups.Subscribe(ctx, call.Tenant, group, from)
	})
}

const deleteVerb = "consumer group delete"

// DeleteGroup removes the cursors of a group from all queues and, if metadata is set, its subscriptions.
func (s *Service) DeleteGroup(ctx context.Context, call *entry.Call, group string, metadata bool) (store.RawJSON, error) {
	at, err := enterGroup(call, entry.Delete, Scope{Group: group})
	if err != nil {
		return nil, err
	}
	var step store.GroupStep
	queues, err := entry.InSlot(ctx, s.deps.Slots, deleteVerb, func(ctx context.Context) (_ []string, err error) {
		// The namespace and task subscriptions go first, so that they cannot add the group to further queues.
		if step, err = s.deps.Groups.DeleteGroupLabels(ctx, at.Tenant, group, metadata); err != nil {
			return nil, err
		}
		return s.deps.Groups.GroupQueues(ctx, at.Tenant, group)
	})
	for i := 0; i < len(queues) && err == nil; i++ {
		at.Queue = queues[i]
		step, err = s.deleteFromQueue(ctx, at, metadata, step)
	}
	return step.Answer, err
}

// DeleteGroupOfQueue is like DeleteGroup for one queue.
func (s *Service) DeleteGroupOfQueue(ctx context.Context, call *entry.Call, queue, group string, metadata bool) (store.RawJSON, error) {
	at, err := enterGroup(call, entry.Delete, Scope{Queue: queue, Group: group})
	if err != nil {
		return nil, err
	}
	step, err := s.deleteFromQueue(ctx, at, metadata, store.GroupStep{})
	return step.Answer, err
}

func (s *Service) deleteFromQueue(ctx context.Context, at store.Scope, metadata bool, step store.GroupStep) (store.GroupStep, error) {
	defer s.deleted(ctx, at.Tenant, at.Queue, at.Group)
	defer s.deps.GroupListener.GroupDeleted(at.Tenant, at.Queue, at.Group) // after an error as well: earlier steps have removed cursors
	return s.inSteps(ctx, deleteVerb, step, func(ctx context.Context, step store.GroupStep) (store.GroupStep, error) {
		return s.deps.Groups.DeleteGroupStep(ctx, at.Tenant, at.Queue, at.Group, metadata, step)
	})
}
