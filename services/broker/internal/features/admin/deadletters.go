package admin

import (
	"cmp"
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// purgeRows is how many dead letters are deleted in one transaction.
const purgeRows = 5000

// DeadLetters is the part of the store that finds and deletes dead letters.
type DeadLetters interface {
	DLQCount(ctx context.Context, filter store.DLQFilter) (int64, error)
	DLQLetter(ctx context.Context, tenant, id uuid.UUID) (store.Letter, bool, error)
	DLQNewest(ctx context.Context, tenant, partition uuid.UUID, txn string) (store.Letter, bool, error)
	DLQDelete(ctx context.Context, tenant, partition uuid.UUID, txn string) (int64, error)
	DLQDeleteByID(ctx context.Context, tenant, id uuid.UUID) (int64, error)
	DLQPurge(ctx context.Context, filter store.DLQFilter, rows int) (int64, error)
}

// PurgeDeadLetters deletes the matching dead letters of one of the caller's queues and returns their
// number. A dry run only counts them.
func (s *Service) PurgeDeadLetters(ctx context.Context, call *entry.Call, f store.DLQFilter, dryRun bool) (deleted int64, err error) {
	if err := enterFilter(call, entry.Purge, &f); err != nil {
		return 0, err
	}
	if dryRun {
		ctx, cancel := context.WithTimeout(ctx, entry.ReadTimeout)
		defer cancel()
		return entry.InSlot(ctx, s.deps.Slots, "dlq count", func(ctx context.Context) (int64, error) { return s.deps.DeadLetters.DLQCount(ctx, f) })
	}
	for n := int64(purgeRows); n >= purgeRows && err == nil; deleted += n {
		n, err = entry.InSlot(ctx, s.deps.Slots, "dlq purge", func(ctx context.Context) (int64, error) { return s.deps.DeadLetters.DLQPurge(ctx, f, purgeRows) })
	}
	return deleted, err
}

// enterFilter is like enter for a filter, which must name a queue. It sets the filter's tenant.
func enterFilter(call *entry.Call, op *entry.Operation, f *store.DLQFilter) error {
	f.Tenant = call.Tenant
	_, err := enter(call, op, Scope{Queue: f.Queue, Group: f.ConsumerGroup, Partition: f.Partition})
	if err == nil && f.Queue == "" {
		return entry.Invalid("queue: a name is needed")
	}
	return err
}

// DeleteDeadLetter deletes one dead letter, and returns 0 if the caller has none with this id.
func (s *Service) DeleteDeadLetter(ctx context.Context, call *entry.Call, id string) (int64, error) {
	if err := call.Enter(entry.DeleteItem); err != nil {
		return 0, err
	}
	parsed, err := uuid.Parse(id)
	if err != nil {
		return 0, entry.Invalid("id: the id of a dead letter is a UUID")
	}
	return entry.InSlot(ctx, s.deps.Slots, "dlq delete", func(ctx context.Context) (int64, error) {
		return s.deps.DeadLetters.DLQDeleteByID(ctx, call.Tenant, parsed)
	})
}

// DeleteDeadLetters deletes the dead letters of one message, or returns ErrNoDeadLetter.
func (s *Service) DeleteDeadLetters(ctx context.Context, call *entry.Call, partitionID, txn string) error {
	if err := cmp.Or(call.Enter(entry.DeleteItem), wire.CheckName(wire.KindTransactionID, txn)); err != nil {
		return err
	}
	partition, err := uuid.Parse(partitionID)
	if err != nil {
		return ErrNoDeadLetter
	}
	n, err := entry.InSlot(ctx, s.deps.Slots, "dlq delete", func(ctx context.Context) (int64, error) {
		return s.deps.DeadLetters.DLQDelete(ctx, call.Tenant, partition, txn)
	})
	if err == nil && n == 0 {
		return ErrNoDeadLetter
	}
	return err
}
