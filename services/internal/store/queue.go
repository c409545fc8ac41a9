package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// defaultLeaseTime is the default of queen.queues.lease_time, in seconds.
const defaultLeaseTime = 60

// deleteTimerRows is how many timers of a queue one transaction deletes.
const deleteTimerRows = 5000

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

// Configure writes the options of a queue, creating it if needed (configure_queue_v3). options is a
// JSON object, and merge keeps the options that it omits. An option that only a newer build declares is
// always kept. If the result has the key "invalid", nothing was written. The "_merge" key is always set
// here, so that a client cannot supply it.
func (s *Store) Configure(ctx context.Context, tenant uuid.UUID, queue string, options json.RawMessage, merge bool) (json.RawMessage, error) {
	if len(options) == 0 {
		options = json.RawMessage("{}")
	}
	var known []string
	for _, option := range wire.QueueOptions() {
		known = append(known, option.Name)
	}
	return sqlcall.For(s.db, tenant).Confirmed().JSON(ctx, "configure",
		`SELECT queen.configure_queue_v3($1, $2::JSONB || jsonb_build_object('_merge', $3::BOOLEAN), $4, $5)`,
		queue, string(options), merge, tenant, known)
}

// DeleteQueue deletes a queue and all its data (delete_queue_v1), and names the groups that still poll it
// (consumer_polling_groups_v1). Many timers take several transactions (delete_queue_timers_v1), so after an error
// the queue may be left with only some of them.
func (s *Store) DeleteQueue(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	for deleted := deleteTimerRows; deleted == deleteTimerRows; {
		err := sqlcall.For(s.db, tenant).Operation(ctx, "delete timers", `SELECT queen.delete_queue_timers_v1($1, $2, $3)`, []any{queue, tenant, deleteTimerRows}, &deleted)
		if err != nil {
			return nil, err
		}
	}
	return sqlcall.For(s.db, tenant).OperationJSON(ctx, "delete queue", `SELECT queen.delete_queue_v1($1, $2) || queen.consumer_polling_groups_v1($1, $2)`, queue, tenant)
}

// EndEncryption switches a queue's encryptionEnabled off (queue_end_encryption_v1). For an unknown queue the result is
// an object with the key "error".
func (s *Store) EndEncryption(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).Confirmed().JSON(ctx, "end encryption", `SELECT queen.queue_end_encryption_v1($1, $2)`, queue, tenant)
}

// QueueList selects from the list of all queues. Zero values do not filter.
type QueueList struct {
	Namespace, Task string
	Limit, Offset   int
	Cached          bool // all counts come from the last statistics refresh
}

// ListQueues lists a tenant's queues by name (list_queues_v1).
func (s *Store) ListQueues(ctx context.Context, scope sqlcall.Scope, l QueueList) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "list queues", `SELECT queen.list_queues_v1($1, $2, NULLIF($3, ''), NULLIF($4, ''), NULLIF($5, 0), $6)`,
		scope.Tenant, l.Cached, l.Namespace, l.Task, l.Limit, l.Offset)
}

// GetQueue returns one queue with its options and partitions (get_queue_v2). For an unknown queue
// the result is an object with the key "error".
func (s *Store) GetQueue(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).JSON(ctx, "read queue", `SELECT queen.get_queue_v2($1, $2)`, queue, tenant)
}

// QueueDetail returns one queue with its consumer activity (get_queue_detail_v2). For an unknown
// queue the result is an object with the key "error".
func (s *Store) QueueDetail(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).JSON(ctx, "read queue detail", `SELECT queen.get_queue_detail_v2($1, $2)`, queue, tenant)
}

// QueueDepth returns a queue's backlog for a group, or for the slowest group if group is empty
// (log_queue_depth_v1). It returns nil for an unknown queue.
func (s *Store) QueueDepth(ctx context.Context, tenant uuid.UUID, queue, group string) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).JSON(ctx, "read queue depth", `SELECT queen.log_queue_depth_v1($1, NULLIF($2, ''), $3)`, queue, group, tenant)
}

// QueueSettings reads the options that the broker acts on (queue_settings_v2). It returns false
// for an unknown queue.
func (s *Store) QueueSettings(ctx context.Context, tenant uuid.UUID, queue string) (QueueSettings, bool, error) {
	var options []byte
	q := QueueSettings{LeaseTime: defaultLeaseTime} // a NULL column leaves its field unchanged
	err := sqlcall.For(s.db, tenant).Row(ctx, "read queue settings", `SELECT r_id, r_options FROM queen.queue_settings_v2($1, $2)`,
		[]any{queue, tenant}, &q.ID, &options)
	if errors.Is(err, pgx.ErrNoRows) {
		return QueueSettings{}, false, nil
	}
	if err != nil {
		return QueueSettings{}, false, err
	}
	if err := json.Unmarshal(options, &q); err != nil {
		return QueueSettings{}, false, fmt.Errorf("decode queue settings: %w", err)
	}
	q.DedupWindow = max(q.DedupWindow, 0)
	return q, true, nil
}

// BoundedQueue is a queue with an active maxSize.
type BoundedQueue struct {
	ID      uuid.UUID
	Tenant  uuid.UUID
	Name    string
	MaxSize int64
}

// BoundedQueues lists the queues of all tenants that have an active maxSize (bounded_queues_v1).
func (s *Store) BoundedQueues(ctx context.Context) (queues []BoundedQueue, err error) {
	err = sqlcall.ForAll(s.db).Do(ctx, "list bounded queues", func(ctx context.Context, conn *pgx.Conn) error {
		rows, _ := conn.Query(ctx, `SELECT r_id, r_tenant, r_name, r_max_size FROM queen.bounded_queues_v1()`) // rows has the error
		queues, err = pgx.CollectRows(rows, pgx.RowToStructByPos[BoundedQueue])
		return err
	})
	return queues, err
}

// QueuesPending counts the pending messages of each queue (queues_pending_v1). It reads every
// partition of those queues.
func (s *Store) QueuesPending(ctx context.Context, queues []uuid.UUID) (pending []int64, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "count pending messages", `SELECT queen.queues_pending_v1($1)`, []any{queues}, &pending)
	return pending, err
}

// QueueHasPartition reports whether any of the partitions belongs to a queue (queue_has_partition_v1).
func (s *Store) QueueHasPartition(ctx context.Context, queue uuid.UUID, partitions []uuid.UUID) (has bool, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "find partitions of a queue", `SELECT queen.queue_has_partition_v1($1, $2)`, []any{queue, partitions}, &has)
	return has, err
}
