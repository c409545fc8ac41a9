package admin

import (
	"context"
	"encoding/json"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Groups lists the groups of a tenant, one element for each group and queue
// (get_consumer_groups_v4).
func (d Database) Groups(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list groups", `SELECT queen.get_consumer_groups_v4($1)`, scope.Tenant)
}

// LaggingLanes lists up to limit partition cursors whose next message has waited longer than
// seconds, longest wait first (log_lagging_list_v1).
func (d Database) LaggingLanes(ctx context.Context, scope sqlcall.Scope, seconds, limit int) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list lagging lanes", `SELECT queen.log_lagging_list_v1($1, $2, $3)`, seconds, scope.Tenant, limit)
}

// CursorFilter selects cursors of one group, in the order of queue and partition.
type CursorFilter struct {
	Group string
	Queue string // if set, only this queue
	After string // if set, only partitions that sort after this name
	Limit int
}

// GroupDetails lists a group's cursors by queue (log_group_details_v1).
func (d Database) GroupDetails(ctx context.Context, scope sqlcall.Scope, p CursorFilter) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "read group", `SELECT queen.log_group_details_v1($1, $2, NULLIF($3, ''), NULLIF($4, ''), $5)`,
		p.Group, scope.Tenant, p.Queue, p.After, p.Limit)
}

// CursorPage lists a page of a group's positions in a queue (log_position_page_v1). An empty state
// does not filter.
func (d Database) CursorPage(ctx context.Context, tenant uuid.UUID, queue, group, state string, p store.SortedPage) (json.RawMessage, error) {
	return listing.LastError.Opening(d.DB.Keys(), "cursors")(
		sqlcall.For(d.DB, tenant).JSON(ctx, "list cursors", `SELECT queen.log_position_page_v1($1, $2, $3, NULLIF($4, ''), $5, $6, NULLIF($7, ''), $8)`,
			tenant, queue, group, state, p.Sort, p.Rank, p.After, p.Limit))
}

// WorkerPage lists the workers of a group in a queue (log_workers_v1).
func (d Database) WorkerPage(ctx context.Context, tenant uuid.UUID, queue, group, after string, limit int) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "list workers", `SELECT queen.log_workers_v1($1, $2, $3, $4, $5)`, tenant, queue, group, after, limit)
}

// GroupSummary is the backlog of one group in one queue.
type GroupSummary struct {
	Name              string `json:"name"`
	Queue             string `json:"queue"`
	State             string `json:"state"`
	Pending           int64  `json:"pending"`
	LagSeconds        int64  `json:"lagSeconds"`
	Partitions        int64  `json:"partitions"`
	PartitionsPending int64  `json:"partitionsPending"`
	PartitionsLeased  int64  `json:"partitionsLeased"`
	PartitionsWaiting int64  `json:"partitionsWaiting"`
	PartitionsHalted  int64  `json:"partitionsHalted"`
	PartitionsPaused  int64  `json:"partitionsPaused"`
	Paused            bool   `json:"paused"`
	Conflation        bool   `json:"conflation"`
	TotalConsumed     int64  `json:"totalConsumed"`
	// Consumers is polling, busy or none.
	Consumers  string  `json:"consumers"`
	LastPollAt *string `json:"lastPollAt"`
	// LagRank is lowest for the longest lag. Unlike LagSeconds, it does not change as time passes.
	LagRank int64 `json:"lagRank,omitempty"`
	// SQS is set only for the SQSGroup of an SQS queue.
	SQS *SQSSummary `json:"sqs,omitempty"`
	// Limits is nil without any, and Running without maxRunning.
	Limits  map[string]*float64 `json:"limits,omitempty"`
	Running *int64              `json:"running,omitempty"`
}

// GroupSummaries returns the groups of one queue or, if queue is empty, of all queues, in no order
// (log_group_summaries_v1). It reads every cursor of those queues.
func (d Database) GroupSummaries(ctx context.Context, tenant uuid.UUID, queue string) (groups []GroupSummary, err error) {
	err = sqlcall.For(d.DB, tenant).Row(ctx, "sum groups", `SELECT queen.log_group_summaries_v1($1, NULLIF($2, ''))`, []any{tenant, queue}, &groups)
	return groups, err
}

// SQSSummary describes a queue as SQS clients see it.
type SQSSummary struct {
	FIFO     bool  `json:"fifo"`
	Visible  int64 `json:"visible"`
	InFlight int64 `json:"inFlight"`
	Delayed  int64 `json:"delayed"`
	// DeadLetterQueue and MaxReceives are nil without a redrive policy.
	DeadLetterQueue *string `json:"deadLetterQueue"`
	MaxReceives     *int    `json:"maxReceives"`
	// IsDeadLetterQueue is true if the redrive policy of another queue names this one.
	IsDeadLetterQueue bool `json:"isDeadLetterQueue"`
}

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
func (d Database) SeekStep(ctx context.Context, tenant uuid.UUID, queue, group string, to SeekTo, step GroupStep) (GroupStep, error) {
	end, at := to.args()
	return groupStep(ctx, sqlcall.For(d.DB, tenant), "seek", `SELECT r_after, r_done, r_answer FROM queen.log_seek_step_v1($1, $2, $3, $4, $5, $6, $7, $8)`,
		group, queue, end, at, tenant, step.after, GroupStepLanes, step.done)
}

// SeekPartition moves the cursor of a group in one partition (log_seek_partition_v1).
func (d Database) SeekPartition(ctx context.Context, tenant uuid.UUID, queue, partition, group string, to SeekTo) (json.RawMessage, error) {
	end, at := to.args()
	return sqlcall.For(d.DB, tenant).Confirmed().JSON(ctx, "seek partition", `SELECT queen.log_seek_partition_v1($1, $2, $3, $4, $5, $6, $7)`,
		group, queue, partition, end, at, tenant, to.Offset)
}

// PreviewSeek reports what a seek would do in one partition or, if partition is nil, in the whole
// queue (log_seek_preview_v1).
func (d Database) PreviewSeek(ctx context.Context, tenant uuid.UUID, queue string, partition *string, group string, to SeekTo) (json.RawMessage, error) {
	end, at := to.args()
	return sqlcall.For(d.DB, tenant).JSON(ctx, "preview seek", `SELECT queen.log_seek_preview_v1($1, $2, $3, $4, $5, $6, $7)`,
		tenant, queue, partition, group, end, at, to.Offset)
}

// GroupQueues lists the queues in which a group has a subscription, watermark, pause or cursor
// (log_group_queues_v1).
func (d Database) GroupQueues(ctx context.Context, tenant uuid.UUID, group string) ([]string, error) {
	var queues []string
	err := sqlcall.For(d.DB, tenant).Row(ctx, "list queues of group",
		`SELECT COALESCE(array_agg(r_queue), '{}') FROM queen.log_group_queues_v1($1, $2)`, []any{group, tenant}, &queues)
	return queues, err
}

// DeleteGroupLabels deletes a group's subscriptions by namespace and task if metadata is true. It
// is the first step of deleting a group from all queues; DeleteGroupStep does the rest.
func (d Database) DeleteGroupLabels(ctx context.Context, tenant uuid.UUID, group string, metadata bool) (GroupStep, error) {
	return d.deleteGroupStep(ctx, tenant, nil, group, metadata, GroupStep{})
}

// DeleteGroupStep deletes the next page of a group's cursors in a queue (log_delete_group_step_v1).
// If metadata is true, the first step also deletes the subscription and the pauses. The last step of
// one queue can be passed in as the first step of the next.
func (d Database) DeleteGroupStep(ctx context.Context, tenant uuid.UUID, queue, group string, metadata bool, step GroupStep) (GroupStep, error) {
	return d.deleteGroupStep(ctx, tenant, &queue, group, metadata, step)
}

func (d Database) deleteGroupStep(ctx context.Context, tenant uuid.UUID, queue *string, group string, metadata bool, step GroupStep) (GroupStep, error) {
	return groupStep(ctx, sqlcall.For(d.DB, tenant), "delete group", `SELECT r_after, r_done, r_answer FROM queen.log_delete_group_step_v1($1, $2, $3, $4, $5, $6, $7)`,
		group, queue, metadata, tenant, step.after, GroupStepLanes, step.done)
}

func groupStep(ctx context.Context, caller sqlcall.Caller, name, call string, args ...any) (GroupStep, error) {
	var next GroupStep
	var after *uuid.UUID
	var out []byte
	if err := caller.Confirmed().Row(ctx, name, call, args, &after, &next.done, &out); err != nil {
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
func (d Database) Subscribe(ctx context.Context, tenant uuid.UUID, group string, at time.Time) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).Confirmed().JSON(ctx, "set subscription", `SELECT queen.update_consumer_group_subscription_v1($1, $2, $3)`, group, at, tenant)
}
