package store

import (
	"context"

	"github.com/google/uuid"
)

// Groups lists the groups of a tenant, one element for each group and queue
// (get_consumer_groups_v4).
func (s *Store) Groups(ctx context.Context, tenant uuid.UUID) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "list groups", `SELECT queen.get_consumer_groups_v4($1)`, tenant)
}

// LaggingLanes lists up to limit partition cursors whose next message has waited longer than
// seconds, longest wait first (log_lagging_list_v1).
func (s *Store) LaggingLanes(ctx context.Context, tenant uuid.UUID, seconds, limit int) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "list lagging lanes", `SELECT queen.log_lagging_list_v1($1, $2, $3)`, seconds, tenant, limit)
}

// GroupPage selects cursors of one group, in the order of queue and partition.
type GroupPage struct {
	Group string
	Queue string // if set, only this queue
	After string // if set, only partitions that sort after this name
	Limit int
}

// GroupDetails lists a group's cursors by queue (log_group_details_v1).
func (s *Store) GroupDetails(ctx context.Context, tenant uuid.UUID, p GroupPage) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "read group", `SELECT queen.log_group_details_v1($1, $2, NULLIF($3, ''), NULLIF($4, ''), $5)`,
		p.Group, tenant, p.Queue, p.After, p.Limit)
}
