package store

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// BoundedQueue is a queue with an active maxSize.
type BoundedQueue struct {
	ID      uuid.UUID
	Tenant  uuid.UUID
	Name    string
	MaxSize int64
}

// BoundedQueues lists the queues of all tenants that have an active maxSize (bounded_queues_v1).
func (s *Store) BoundedQueues(ctx context.Context) (queues []BoundedQueue, err error) {
	err = s.db.Do(ctx, "list bounded queues", func(ctx context.Context, conn *pgx.Conn) error {
		rows, _ := conn.Query(ctx, `SELECT r_id, r_tenant, r_name, r_max_size FROM queen.bounded_queues_v1()`) // rows has the error
		queues, err = pgx.CollectRows(rows, pgx.RowToStructByPos[BoundedQueue])
		return err
	})
	return queues, err
}

// QueuesPending counts the pending messages of each queue (queues_pending_v1). It reads every
// partition of those queues.
func (s *Store) QueuesPending(ctx context.Context, queues []uuid.UUID) (pending []int64, err error) {
	err = s.scanOne(ctx, "count pending messages", `SELECT queen.queues_pending_v1($1)`, []any{queues}, &pending)
	return pending, err
}

// QueueHasPartition reports whether any of the partitions belongs to a queue (queue_has_partition_v1).
func (s *Store) QueueHasPartition(ctx context.Context, queue uuid.UUID, partitions []uuid.UUID) (has bool, err error) {
	err = s.scanOne(ctx, "find partitions of a queue", `SELECT queen.queue_has_partition_v1($1, $2)`, []any{queue, partitions}, &has)
	return has, err
}
