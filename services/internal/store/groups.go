package store

import (
	"context"
	"encoding/json"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// GroupStepLanes is the number of partitions in one step of a seek or a group deletion. It keeps
// each transaction's cursor locks to a few hundred milliseconds.
const GroupStepLanes = 5000

// GroupStep is the progress of a seek or a group deletion. The zero value starts one.
type GroupStep struct {
	// Answer is the response to send if this was the last step.
	Answer json.RawMessage
	// More reports that another step is needed.
	More bool

	after uuid.UUID // the next step starts after this partition
	done  int64     // partitions so far
}

// SeekTo is the target of a seek: the end or the start of the partition, an offset, or else the
// first segment not older than At.
type SeekTo struct {
	End    bool
	At     time.Time
	Start  bool
	Offset *int64 // only for SeekPartition
}

// args returns the target as procedure arguments.
func (to SeekTo) args() (end bool, at pgtype.Timestamptz) {
	switch {
	case to.End, to.Offset != nil:
		return to.End, at
	case to.Start:
		return false, pgtype.Timestamptz{InfinityModifier: pgtype.NegativeInfinity, Valid: true}
	}
	return false, pgtype.Timestamptz{Time: to.At, Valid: true}
}

// SeekStep moves a group's cursors in the next page of a queue's partitions (log_seek_step_v1).
// Each step commits separately, so a later failure does not undo it.
func (s *Store) SeekStep(ctx context.Context, tenant uuid.UUID, queue, group string, to SeekTo, step GroupStep) (GroupStep, error) {
	end, at := to.args()
	return groupStep(ctx, sqlcall.For(s.db, tenant), "seek", `SELECT r_after, r_done, r_answer FROM queen.log_seek_step_v1($1, $2, $3, $4, $5, $6, $7, $8)`,
		group, queue, end, at, tenant, step.after, GroupStepLanes, step.done)
}

// SeekPartition moves the cursor of a group in one partition (log_seek_partition_v1).
func (s *Store) SeekPartition(ctx context.Context, tenant uuid.UUID, queue, partition, group string, to SeekTo) (json.RawMessage, error) {
	end, at := to.args()
	return sqlcall.For(s.db, tenant).OperationJSON(ctx, "seek partition", `SELECT queen.log_seek_partition_v1($1, $2, $3, $4, $5, $6, $7)`,
		group, queue, partition, end, at, tenant, to.Offset)
}

// PreviewSeek reports what a seek would do in one partition or, if partition is nil, in the whole
// queue (log_seek_preview_v1).
func (s *Store) PreviewSeek(ctx context.Context, tenant uuid.UUID, queue string, partition *string, group string, to SeekTo) (json.RawMessage, error) {
	end, at := to.args()
	return sqlcall.For(s.db, tenant).JSON(ctx, "preview seek", `SELECT queen.log_seek_preview_v1($1, $2, $3, $4, $5, $6, $7)`,
		tenant, queue, partition, group, end, at, to.Offset)
}

// GroupQueues lists the queues in which a group has a subscription, watermark, pause or cursor
// (log_group_queues_v1).
func (s *Store) GroupQueues(ctx context.Context, tenant uuid.UUID, group string) ([]string, error) {
	var queues []string
	err := sqlcall.For(s.db, tenant).Row(ctx, "list queues of group",
		`SELECT COALESCE(array_agg(r_queue), '{}') FROM queen.log_group_queues_v1($1, $2)`, []any{group, tenant}, &queues)
	return queues, err
}

// DeleteGroupLabels deletes a group's subscriptions by namespace and task if metadata is true. It
// is the first step of deleting a group from all queues; DeleteGroupStep does the rest.
func (s *Store) DeleteGroupLabels(ctx context.Context, tenant uuid.UUID, group string, metadata bool) (GroupStep, error) {
	return s.deleteGroupStep(ctx, tenant, nil, group, metadata, GroupStep{})
}

// DeleteGroupStep deletes the next page of a group's cursors in a queue (log_delete_group_step_v1).
// If metadata is true, the first step also deletes the subscription and the pauses. The last step of
// one queue can be passed in as the first step of the next.
func (s *Store) DeleteGroupStep(ctx context.Context, tenant uuid.UUID, queue, group string, metadata bool, step GroupStep) (GroupStep, error) {
	return s.deleteGroupStep(ctx, tenant, &queue, group, metadata, step)
}

func (s *Store) deleteGroupStep(ctx context.Context, tenant uuid.UUID, queue *string, group string, metadata bool, step GroupStep) (GroupStep, error) {
	return groupStep(ctx, sqlcall.For(s.db, tenant), "delete group", `SELECT r_after, r_done, r_answer FROM queen.log_delete_group_step_v1($1, $2, $3, $4, $5, $6, $7)`,
		group, queue, metadata, tenant, step.after, GroupStepLanes, step.done)
}

func groupStep(ctx context.Context, caller sqlcall.Caller, name, call string, args ...any) (GroupStep, error) {
	var next GroupStep
	var after *uuid.UUID
	var out []byte
	if err := caller.Operation(ctx, name, call, args, &after, &next.done, &out); err != nil {
		return GroupStep{}, err
	}
	next.Answer = out
	if after != nil {
		next.More, next.after = true, *after
	}
	return next, nil
}

// Subscribe sets where a group starts in partitions that it has not read yet
// (update_consumer_group_subscription_v1).
func (s *Store) Subscribe(ctx context.Context, tenant uuid.UUID, group string, at time.Time) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).Confirmed().JSON(ctx, "set subscription", `SELECT queen.update_consumer_group_subscription_v1($1, $2, $3)`, group, at, tenant)
}
