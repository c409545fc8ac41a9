package store

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// StatusFilter selects queues. Zero values do not filter, and a zero Limit means 100.
type StatusFilter struct {
	sqlcall.Scope
	Queue, Namespace, Task string
	Limit, Offset          int
}

// StatusQueues lists queues with their refreshed statistics (get_status_queues_v1).
func (s *Store) StatusQueues(ctx context.Context, f StatusFilter) (json.RawMessage, error) {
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
	return sqlcall.Within(s.db, f.Scope).JSON(ctx, "list queue status", `SELECT queen.get_status_queues_v1($1)`, string(body))
}

// QueueTotals is GetQueue without the list of partitions.
func (s *Store) QueueTotals(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).JSON(ctx, "read queue totals", `SELECT queen.get_queue_v2($1, $2, FALSE)`, queue, tenant)
}

// QueueDetailTotals is QueueDetail without the list of partitions.
func (s *Store) QueueDetailTotals(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).JSON(ctx, "read queue detail totals", `SELECT queen.get_queue_detail_v2($1, $2, FALSE)`, queue, tenant)
}

// QueueDepthTotals is QueueDepth without the list of partitions.
func (s *Store) QueueDepthTotals(ctx context.Context, tenant uuid.UUID, queue, group string) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).JSON(ctx, "read queue depth totals", `SELECT queen.log_queue_depth_v1($1, NULLIF($2, ''), $3, FALSE)`, queue, group, tenant)
}

// Namespaces lists the namespaces of a tenant (get_namespaces_v1).
func (s *Store) Namespaces(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "list namespaces", `SELECT queen.get_namespaces_v1($1)`, scope.Tenant)
}

// Tasks lists the tasks of a tenant (get_tasks_v1).
func (s *Store) Tasks(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "list tasks", `SELECT queen.get_tasks_v1($1)`, scope.Tenant)
}

// Overview returns a tenant's overview (get_overview_v2). For the default tenant it covers the whole
// installation, unless tenancy is on and another tenant has a queue.
func (s *Store) Overview(ctx context.Context, scope sqlcall.Scope, tenancy bool) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "read the overview", `SELECT queen.get_overview_v2($1, $2)`, scope.Tenant, tenancy)
}

// SortedPage selects a page of a list that is ordered by a rank and then by name. Rank and After
// are the two parts of the previous page's token, "rank.name". An empty After selects the first page.
type SortedPage struct {
	Sort  string
	Rank  int64
	After string
	Limit int
}

// QueueFilter selects queues. Empty values do not filter.
type QueueFilter struct {
	Contains  string // text in the name, in any letter case
	Namespace string
	Task      string
}

// QueuePage lists a page of queues with their stored statistics (queue_page_v1).
func (s *Store) QueuePage(ctx context.Context, scope sqlcall.Scope, f QueueFilter, p SortedPage) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "list page of queues",
		`SELECT queen.queue_page_v1($1, NULLIF($2, ''), NULLIF($3, ''), NULLIF($4, ''), $5, $6, NULLIF($7, ''), $8)`,
		scope.Tenant, f.Contains, f.Namespace, f.Task, p.Sort, p.Rank, p.After, p.Limit)
}

// PartitionPage lists a page of the partitions whose names start with prefix, in one queue or, if
// queue is empty, in all (log_partition_page_v1).
func (s *Store) PartitionPage(ctx context.Context, scope sqlcall.Scope, queue, prefix string, p SortedPage) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "find partitions", `SELECT queen.log_partition_page_v1($1, NULLIF($2, ''), $3, $4, NULLIF($5, ''), $6)`,
		scope.Tenant, queue, prefix, p.Rank, p.After, p.Limit)
}

// PartitionDetail returns a partition with the position of each group (log_partition_detail_v1).
func (s *Store) PartitionDetail(ctx context.Context, tenant uuid.UUID, queue, partition string) (json.RawMessage, error) {
	return listing.LastError.Opening(s.db.Keys(), "groups")(
		sqlcall.For(s.db, tenant).JSON(ctx, "read partition", `SELECT queen.log_partition_detail_v1($1, $2, $3)`, tenant, queue, partition))
}

// RetentionPage lists a page of queues with their retention rules and the groups for which old messages
// are kept (retention_page_v1). It examines at most the given number of partitions. An empty queue or
// contains does not filter.
func (s *Store) RetentionPage(ctx context.Context, scope sqlcall.Scope, queue, contains string, p SortedPage, partitions int) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "list retention", `SELECT queen.retention_page_v1($1, NULLIF($2, ''), NULLIF($3, ''), $4, NULLIF($5, ''), $6, $7)`,
		scope.Tenant, queue, contains, p.Rank, p.After, p.Limit, partitions)
}

// RefreshStatsNow refreshes immediately in one call, without the lock and without changing the
// schedule (log_refresh_all_stats_v1). It returns the summary for the HTTP response.
func (s *Store) RefreshStatsNow(ctx context.Context) (json.RawMessage, error) {
	return sqlcall.ForAll(s.db).JSON(ctx, "refresh stats", `SELECT queen.log_refresh_all_stats_v1()`)
}
