package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// TenantScope names a consumer group in a queue and, unless Partition is empty, in one of its partitions.
type TenantScope struct {
	Tenant                  uuid.UUID
	Queue, Group, Partition string
}

// Pause stops deliveries until the given time, or until a resume if that is zero (log_pause_v1). For
// an unknown queue the result is an object with the key "error".
func (d Database) Pause(ctx context.Context, at TenantScope, until time.Time) (json.RawMessage, error) {
	var end *time.Time
	if !until.IsZero() {
		end = &until
	}
	return sqlcall.For(d.DB, at.Tenant).Confirmed().JSON(ctx, "pause", `SELECT queen.log_pause_v1($1, $2, NULLIF($3, ''), $4, $5)`,
		at.Group, at.Queue, at.Partition, end, at.Tenant)
}

// ResumePartition ends the pause, the halt and the retry delay of one partition
// (log_resume_partition_v1). For an unknown queue or partition the result is an object with the key
// "error".
func (d Database) ResumePartition(ctx context.Context, at TenantScope) (json.RawMessage, error) {
	return sqlcall.For(d.DB, at.Tenant).Confirmed().JSON(ctx, "resume partition", `SELECT queen.log_resume_partition_v1($1, $2, $3, $4)`,
		at.Group, at.Queue, at.Partition, at.Tenant)
}

// ResumeStep ends the halts of a group in the next page of a queue's partitions, and in the last step
// also the group's pause (log_resume_step_v1). Each step commits separately.
func (d Database) ResumeStep(ctx context.Context, at TenantScope, step GroupStep) (GroupStep, error) {
	return groupStep(ctx, sqlcall.For(d.DB, at.Tenant), "resume", `SELECT r_after, r_done, r_answer FROM queen.log_resume_step_v1($1, $2, $3, $4, $5, $6)`,
		at.Group, at.Queue, at.Tenant, step.after, GroupStepLanes, step.done)
}

// StuckFilter selects a page of held partitions. Empty strings do not filter.
type StuckFilter struct {
	TenantScope
	State         string // halted, paused, waiting, expiring or running
	After         string // only partitions that sort after this name
	Limit, Offset int
}

// StuckPage is a page of held partitions. Times are formatted for the client.
type StuckPage struct {
	Paused      bool             `json:"paused"` // the whole group
	PausedSince *string          `json:"pausedSince"`
	PausedUntil *string          `json:"pausedUntil"`
	Partitions  []StuckPartition `json:"partitions"`
	Next        string           `json:"next,omitempty"`
}

// StuckPartition is a held partition and the message at its head.
type StuckPartition struct {
	Partition   string     `json:"partition"`
	Ordered     *bool      `json:"ordered,omitempty"`
	PartitionID *uuid.UUID `json:"partitionId"` // nil for a paused partition that does not exist
	State       string     `json:"state"`
	Offset      *int64     `json:"offset"` // nil if nothing is pending
	// Segment is the base offset of the head's segment, or nil if none is stored. TransactionID is left
	// for the caller to read from it.
	Segment       *int64  `json:"segment,omitempty"`
	TransactionID *string `json:"transactionId"`
	Attempts      int     `json:"attempts"`
	LastError     *string `json:"lastError"`
	Since         *string `json:"since"`
	Until         *string `json:"until"`
	Worker        string  `json:"worker,omitempty"`
}

// Stuck lists a group's held partitions by name (log_stuck_v1). It returns false for an unknown queue.
func (d Database) Stuck(ctx context.Context, f StuckFilter) (StuckPage, bool, error) {
	doc, err := listing.LastError.Opening(d.DB.Keys(), "partitions")(sqlcall.For(d.DB, f.Tenant).JSON(ctx, "list stuck partitions",
		`SELECT queen.log_stuck_v1($1, $2, $3, NULLIF($4, ''), NULLIF($5, ''), NULLIF($6, ''), $7, $8)`,
		f.Group, f.Queue, f.Tenant, f.State, f.Partition, f.After, f.Limit, f.Offset))
	if doc == nil || err != nil {
		return StuckPage{}, false, err
	}
	var page StuckPage
	if err := json.Unmarshal(doc, &page); err != nil {
		return StuckPage{}, false, fmt.Errorf("list stuck partitions: %w: %w", sqlcall.ErrUnreadable, err)
	}
	return page, true, nil
}

// Head is the message that a skip would dead-letter.
type Head struct {
	Missing     string // "queue", "partition" or "group" if that is unknown
	PartitionID uuid.UUID
	Offset      *int64 // nil if nothing is pending
	LastError   string // of the failure that holds the partition, if any
}

// BeginSkip finds the head of a partition and prepares its cursor for DLQHead with CauseSkip
// (log_skip_begin_v1). It changes nothing if offset is given and is not that of the head.
func (d Database) BeginSkip(ctx context.Context, at TenantScope, offset *int64) (Head, error) {
	var h Head
	err := sqlcall.For(d.DB, at.Tenant).Confirmed().Row(ctx, "begin skip",
		`SELECT COALESCE(r_missing, ''), r_pid, r_offset, COALESCE(r_error, '') FROM queen.log_skip_begin_v1($1, $2, $3, $4, $5)`,
		[]any{at.Group, at.Queue, at.Partition, offset, at.Tenant}, &h.Missing, &h.PartitionID, &h.Offset, &h.LastError)
	return h, err
}

// EndSkip records that a skip has moved a cursor, so that brokers without a hint find the partition
// (log_skip_end_v1).
func (d Database) EndSkip(ctx context.Context, at TenantScope) error {
	return sqlcall.For(d.DB, at.Tenant).Confirmed().Row(ctx, "end skip", `SELECT queen.log_skip_end_v1($1, $2, $3)`, []any{at.Group, at.Queue, at.Tenant}, nil)
}
