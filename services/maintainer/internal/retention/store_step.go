package retention

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
)

// Step is the result of one bounded deletion step on one partition.
type Step struct {
	Deleted  int64  // rows
	Messages int64  // messages in those rows
	Bytes    int64  // size of their blobs or hashes
	NewStart *int64 // the partition's new start offset; nil if the partition is gone
	Done     bool   // nothing more is due; always true if Deleted is 0
}

// RetentionStep deletes up to rows segments from one partition (log_retention_step_v1): those older
// than all, and consumed ones older than completed. A nil cutoff disables its rule. If the
// partition lock times out, nothing is deleted and Locked is true for the error.
func (m *Session) RetentionStep(ctx context.Context, pid uuid.UUID, all, completed *time.Time, rows int) (Step, error) {
	return m.step(ctx, "retention step", `SELECT (r ->> 'deleted')::BIGINT, (r ->> 'messages')::BIGINT, (r ->> 'bytes')::BIGINT,
		(r ->> 'new_log_start')::BIGINT, (r ->> 'done')::BOOLEAN
		FROM queen.log_retention_step_v1($1, $2, $3, $4) AS r`, pid, all, completed, rows)
}

// TxnsStep deletes sidecar rows of one partition (log_txns_purge_step_v1).
func (m *Session) TxnsStep(ctx context.Context, pid uuid.UUID, cutoff time.Time, rows int) (Step, error) {
	return m.step(ctx, "sidecar purge step", `SELECT (r ->> 'deleted')::BIGINT, (r ->> 'messages')::BIGINT, (r ->> 'bytes')::BIGINT,
		(r ->> 'new_txns_start')::BIGINT, (r ->> 'done')::BOOLEAN
		FROM queen.log_txns_purge_step_v1($1, $2, $3) AS r`, pid, cutoff, rows)
}

// EvictStep deletes a partition's segments by age, even if they are unconsumed
// (log_evict_max_wait_step_v1).
func (m *Session) EvictStep(ctx context.Context, pid uuid.UUID, cutoff time.Time, rows int) (Step, error) {
	return m.step(ctx, "eviction step", `SELECT (r ->> 'deleted')::BIGINT, (r ->> 'messages')::BIGINT, (r ->> 'bytes')::BIGINT,
		(r ->> 'new_log_start')::BIGINT, (r ->> 'done')::BOOLEAN
		FROM queen.log_evict_max_wait_step_v1($1, $2, $3) AS r`, pid, cutoff, rows)
}

func (m *Session) step(ctx context.Context, name, call string, args ...any) (Step, error) {
	var s Step
	if err := m.write(ctx, name, call, args, &s.Deleted, &s.Messages, &s.Bytes, &s.NewStart, &s.Done); err != nil {
		return Step{}, err
	}
	return s, nil
}

// Cleanup is the result of one step of deleting unused partitions.
type Cleanup struct {
	Deleted  int64
	Examined int          // empty and idle partitions, including those that were kept
	Last     PartitionKey // the next step starts after this last write time and id
	Done     bool         // the end was reached
}

// CleanupStep examines up to rows empty partitions after a key that have not been written since the
// cutoff, and deletes the unused ones (log_partition_cleanup_step_v1).
func (m *Session) CleanupStep(ctx context.Context, cutoff time.Time, after PartitionKey, rows int) (Cleanup, error) {
	var c Cleanup
	var at *time.Time
	var id *uuid.UUID
	err := m.write(ctx, "cleanup step", `SELECT (r ->> 'deleted')::BIGINT, (r ->> 'examined')::INT,
		(r ->> 'last_at')::TIMESTAMPTZ, (r ->> 'last_id')::UUID, (r ->> 'done')::BOOLEAN
		FROM queen.log_partition_cleanup_step_v1($1, $2, $3, $4) AS r`,
		[]any{cutoff, rows, after.At, after.ID}, &c.Deleted, &c.Examined, &at, &id, &c.Done)
	if err != nil {
		return Cleanup{}, err
	}
	c.Last = keyOf(at, id)
	return c, nil
}

// timedOut reports whether the server cancelled a call at its statement timeout, in which case the
// call had no effect.
func timedOut(err error) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && pg.Code == "57014"
}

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
func (m *Session) SharedRetentionStep(
	ctx context.Context, queue uuid.UUID, pids []uuid.UUID, all, completed *time.Time, rows int,
) (SharedStep, error) {
	return m.sharedStep(ctx, "shared retention step", `queen.log_retention_shared_step_v1($1, $2, $3, $4, $5, NULL)`,
		queue, pids, all, completed, rows)
}

// SharedEvictStep is EvictStep for many shallow partitions of a queue (log_retention_shared_step_v1).
func (m *Session) SharedEvictStep(ctx context.Context, queue uuid.UUID, pids []uuid.UUID, cutoff time.Time, rows int) (SharedStep, error) {
	return m.sharedStep(ctx, "shared eviction step", `queen.log_retention_shared_step_v1($1, $2, $3, NULL, $4, 'max_wait_time_eviction')`,
		queue, pids, cutoff, rows)
}

// SharedTxnsStep is TxnsStep for many shallow partitions (log_txns_shared_step_v1).
func (m *Session) SharedTxnsStep(ctx context.Context, pids []uuid.UUID, cutoff time.Time, rows int) (SharedStep, error) {
	return m.sharedStep(ctx, "shared sidecar purge step", `queen.log_txns_shared_step_v1($1, $2, $3)`, pids, cutoff, rows)
}

func (m *Session) sharedStep(ctx context.Context, name, call string, args ...any) (SharedStep, error) {
	var s SharedStep
	err := m.write(ctx, name, `SELECT r_deleted, r_messages, r_bytes, r_kept, r_later, r_alone FROM `+call, args,
		&s.Deleted, &s.Messages, &s.Bytes, &s.Kept, &s.Later, &s.Alone)
	if err != nil {
		return SharedStep{}, err
	}
	return s, nil
}

// PurgeMetrics deletes metrics recorded before cutoff, at most rows per table, and returns the
// number deleted. It calls metrics_purge_v1 and system_metrics_purge_v1 in separate transactions,
// and runs the second even if the first fails.
func (m *Session) PurgeMetrics(ctx context.Context, cutoff time.Time, rows int) (deleted int64, err error) {
	for _, purge := range []struct{ name, call string }{
		{"purge metrics", `SELECT queen.metrics_purge_v1($1, $2)`},
		{"purge system metrics", `SELECT queen.system_metrics_purge_v1($1, $2)`},
	} {
		var n int64
		err = errors.Join(err, m.write(ctx, purge.name, purge.call, []any{cutoff, rows}, &n))
		deleted += n
	}
	return deleted, err
}

// AdjustFillfactor keeps updates on their page while a snapshot is old (log_adjust_fillfactor_v1).
func (m *Session) AdjustFillfactor(ctx context.Context) error {
	return m.write(ctx, "adjust the fillfactor", `SELECT queen.log_adjust_fillfactor_v1()`, nil, nil)
}

// ErasureStep does the next step for any tenant that is being erased, and returns the rows that it worked on
// (tenants_erase_next_v1).
func (m *Session) ErasureStep(ctx context.Context, rows int) (worked int64, err error) {
	err = m.write(ctx, "erasure step", `SELECT queen.tenants_erase_next_v1($1)`, []any{rows}, &worked)
	return worked, err
}
