package store

import (
	"context"
	"encoding/json"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Groups lists the groups of a tenant, one element for each group and queue
// (get_consumer_groups_v4).
func (s *Store) Groups(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "list groups", `SELECT queen.get_consumer_groups_v4($1)`, scope.Tenant)
}

// LaggingLanes lists up to limit partition cursors whose next message has waited longer than
// seconds, longest wait first (log_lagging_list_v1).
func (s *Store) LaggingLanes(ctx context.Context, scope sqlcall.Scope, seconds, limit int) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "list lagging lanes", `SELECT queen.log_lagging_list_v1($1, $2, $3)`, seconds, scope.Tenant, limit)
}

// GroupPage selects cursors of one group, in the order of queue and partition.
type GroupPage struct {
	Group string
	Queue string // if set, only this queue
	After string // if set, only partitions that sort after this name
	Limit int
}

// GroupDetails lists a group's cursors by queue (log_group_details_v1).
func (s *Store) GroupDetails(ctx context.Context, scope sqlcall.Scope, p GroupPage) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "read group", `SELECT queen.log_group_details_v1($1, $2, NULLIF($3, ''), NULLIF($4, ''), $5)`,
		p.Group, scope.Tenant, p.Queue, p.After, p.Limit)
}

// CursorPage lists a page of a group's positions in a queue (log_position_page_v1). An empty state
// does not filter.
func (s *Store) CursorPage(ctx context.Context, tenant uuid.UUID, queue, group, state string, p SortedPage) (json.RawMessage, error) {
	return listing.LastError.Opening(s.db.Keys(), "cursors")(
		sqlcall.For(s.db, tenant).JSON(ctx, "list cursors", `SELECT queen.log_position_page_v1($1, $2, $3, NULLIF($4, ''), $5, $6, NULLIF($7, ''), $8)`,
			tenant, queue, group, state, p.Sort, p.Rank, p.After, p.Limit))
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
}

// GroupSummaries returns the groups of one queue or, if queue is empty, of all queues, in no order
// (log_group_summaries_v1). It reads every cursor of those queues.
func (s *Store) GroupSummaries(ctx context.Context, tenant uuid.UUID, queue string) (groups []GroupSummary, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "sum groups", `SELECT queen.log_group_summaries_v1($1, NULLIF($2, ''))`, []any{tenant, queue}, &groups)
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

// TenantHasSQS reports whether a tenant has an SQS queue (tenant_has_sqs_v1).
func (s *Store) TenantHasSQS(ctx context.Context, tenant uuid.UUID) (has bool, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "find an SQS queue of a tenant", `SELECT queen.tenant_has_sqs_v1($1)`, []any{tenant}, &has)
	return has, err
}

// PollTarget is a consumer group with what its pops ask for: either a queue, or labels.
type PollTarget struct {
	Tenant                        uuid.UUID
	Group, Queue, Namespace, Task string
}

// Poll says how long ago a group last polled.
type Poll struct {
	PollTarget
	Age time.Duration
}

// RecordPolls stores the times of polls (consumer_polls_record_v1).
func (s *Store) RecordPolls(ctx context.Context, polls []Poll) error {
	tenants := values(polls, func(p Poll) uuid.UUID { return p.Tenant })
	return sqlcall.For(s.db, tenants...).Row(ctx, "record polls", `SELECT FROM queen.consumer_polls_record_v1($1, $2, $3, $4, $5, $6)`, []any{
		tenants,
		values(polls, func(p Poll) string { return p.Group }),
		values(polls, func(p Poll) string { return p.Queue }),
		values(polls, func(p Poll) string { return p.Namespace }),
		values(polls, func(p Poll) string { return p.Task }),
		values(polls, func(p Poll) time.Duration { return p.Age }),
	})
}
