package store

import (
	"context"
	"time"

	"github.com/google/uuid"
)

// SharedStep is the result of one deletion step on many partitions of a queue. The step waits for no
// partition's lock. It leaves those in Later and Alone unchanged, and deletes all due rows of the others.
type SharedStep struct {
	Deleted  int64       // rows
	Messages int64       // messages in those rows
	Bytes    int64       // size of their blobs or hashes
	Kept     []uuid.UUID // had nothing to delete
	Later    []uuid.UUID // did not fit into the step's rows or bytes
	Alone    []uuid.UUID // have too much due, are locked or are gone, and need a step of their own
}

// SharedRetentionStep is RetentionStep for many shallow partitions of a queue
// (log_retention_shared_step_v1). It deletes up to rows segments in total.
func (m *MaintenanceSession) SharedRetentionStep(
	ctx context.Context, queue uuid.UUID, pids []uuid.UUID, all, completed *time.Time, rows int,
) (SharedStep, error) {
	return m.sharedStep(ctx, "shared retention step", `queen.log_retention_shared_step_v1($1, $2, $3, $4, $5, NULL)`,
		queue, pids, all, completed, rows)
}

// SharedEvictStep is EvictStep for many shallow partitions of a queue (log_retention_shared_step_v1).
func (m *MaintenanceSession) SharedEvictStep(ctx context.Context, queue uuid.UUID, pids []uuid.UUID, cutoff time.Time, rows int) (SharedStep, error) {
	return m.sharedStep(ctx, "shared eviction step", `queen.log_retention_shared_step_v1($1, $2, $3, NULL, $4, 'max_wait_time_eviction')`,
		queue, pids, cutoff, rows)
}

// SharedTxnsStep is TxnsStep for many shallow partitions (log_txns_shared_step_v1).
func (m *MaintenanceSession) SharedTxnsStep(ctx context.Context, pids []uuid.UUID, cutoff time.Time, rows int) (SharedStep, error) {
	return m.sharedStep(ctx, "shared sidecar purge step", `queen.log_txns_shared_step_v1($1, $2, $3)`, pids, cutoff, rows)
}

func (m *MaintenanceSession) sharedStep(ctx context.Context, name, call string, args ...any) (SharedStep, error) {
	var s SharedStep
	err := m.write(ctx, name, `SELECT r_deleted, r_messages, r_bytes, r_kept, r_later, r_alone FROM `+call, args,
		&s.Deleted, &s.Messages, &s.Bytes, &s.Kept, &s.Later, &s.Alone)
	if err != nil {
		return SharedStep{}, err
	}
	return s, nil
}
