package store

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"
)

// StatusFilter selects queues. Zero values do not filter, and a zero Limit means 100.
type StatusFilter struct {
	Tenant                 uuid.UUID
	Queue, Namespace, Task string
	Limit, Offset          int
}

// StatusQueues lists queues with their refreshed statistics (get_status_queues_v1).
func (s *Store) StatusQueues(ctx context.Context, f StatusFilter) (RawJSON, error) {
	filters := map[string]any{
		"_tenant": f.Tenant, "queue": f.Queue, "namespace": f.Namespace, "task": f.Task, "offset": f.Offset,
	}
	if f.Limit > 0 {
		filters["limit"] = f.Limit
	}
	body, err := json.Marshal(filters)
	if err != nil {
		return nil, fmt.Errorf("list queue status: write the filters: %w", err)
	}
	return s.of(f.Tenant).rawJSON(ctx, "list queue status", `SELECT queen.get_status_queues_v1($1)`, string(body))
}

// QueueTotals is GetQueue without the list of partitions.
func (s *Store) QueueTotals(ctx context.Context, tenant uuid.UUID, queue string) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "read queue totals", `SELECT queen.get_queue_v2($1, $2, FALSE)`, queue, tenant)
}

// QueueDetailTotals is QueueDetail without the list of partitions.
func (s *Store) QueueDetailTotals(ctx context.Context, tenant uuid.UUID, queue string) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "read queue detail totals", `SELECT queen.get_queue_detail_v2($1, $2, FALSE)`, queue, tenant)
}

// QueueDepthTotals is QueueDepth without the list of partitions.
func (s *Store) QueueDepthTotals(ctx context.Context, tenant uuid.UUID, queue, group string) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "read queue depth totals", `SELECT queen.log_queue_depth_v1($1, NULLIF($2, ''), $3, FALSE)`, queue, group, tenant)
}

// Namespaces lists the namespaces of a tenant (get_namespaces_v1).
func (s *Store) Namespaces(ctx context.Context, tenant uuid.UUID) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "list namespaces", `SELECT queen.get_namespaces_v1($1)`, tenant)
}

// Tasks lists the tasks of a tenant (get_tasks_v1).
func (s *Store) Tasks(ctx context.Context, tenant uuid.UUID) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "list tasks", `SELECT queen.get_tasks_v1($1)`, tenant)
}

// Overview returns a tenant's overview (get_overview_v2). For the default tenant it covers the whole
// installation, unless tenancy is on and another tenant has a queue.
func (s *Store) Overview(ctx context.Context, tenant uuid.UUID) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "read the overview", `SELECT queen.get_overview_v2($1, $2)`, tenant, s.tenancy)
}
