package queues

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// QueueSettings holds the queue options that the broker acts on. A field is filled from the option
// that its JSON tag names, so reading another option needs no change in SQL.
type QueueSettings struct {
	ID                uuid.UUID `json:"-"`
	DedupWindow       int       `json:"dedupWindowSeconds"` // 0 turns deduplication off
	EncryptionEnabled bool      `json:"encryptionEnabled"`
	MinPopWaitMillis  int       `json:"minPopWaitTime"`
	WindowBuffer      int       `json:"windowBuffer"`
	DelayedProcessing int       `json:"delayedProcessing"`
	LeaseTime         int       `json:"leaseTime"`
}

// BoundedQueue is a queue with an active maxSize.
type BoundedQueue struct {
	ID      uuid.UUID
	Tenant  uuid.UUID
	Name    string
	MaxSize int64
}

// BoundedQueues lists the queues of all tenants that have an active maxSize (bounded_queues_v1).
func (d Database) BoundedQueues(ctx context.Context) (queues []BoundedQueue, err error) {
	err = sqlcall.ForAll(d.DB).Do(ctx, "list bounded queues", func(ctx context.Context, conn *pgx.Conn) error {
		rows, _ := conn.Query(ctx, `SELECT r_id, r_tenant, r_name, r_max_size FROM queen.bounded_queues_v1()`) // rows has the error
		queues, err = pgx.CollectRows(rows, pgx.RowToStructByPos[BoundedQueue])
		return err
	})
	return queues, err
}

// QueuesPending counts the pending messages of each queue (queues_pending_v1). It reads every
// partition of those queues.
func (d Database) QueuesPending(ctx context.Context, queues []uuid.UUID) (pending []int64, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "count pending messages", `SELECT queen.queues_pending_v1($1)`, []any{queues}, &pending)
	return pending, err
}

// QueueHasPartition reports whether any of the partitions belongs to a queue (queue_has_partition_v1).
func (d Database) QueueHasPartition(ctx context.Context, queue uuid.UUID, partitions []uuid.UUID) (has bool, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "find partitions of a queue", `SELECT queen.queue_has_partition_v1($1, $2)`, []any{queue, partitions}, &has)
	return has, err
}
