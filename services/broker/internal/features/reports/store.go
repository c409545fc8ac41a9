package reports

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Database calls the procedures for statistics.
type Database struct{ DB *pgdb.DB }

// StatusFilter selects queues. Zero values do not filter, and a zero Limit means 100.
type StatusFilter struct {
	sqlcall.Scope
	Queue, Namespace, Task string
	Limit, Offset          int
}

// StatusQueues lists queues with their refreshed statistics (get_status_queues_v1).
func (d Database) StatusQueues(ctx context.Context, f StatusFilter) (json.RawMessage, error) {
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
	return sqlcall.Within(d.DB, f.Scope).JSON(ctx, "list queue status", `SELECT queen.get_status_queues_v1($1)`, string(body))
}

// QueueTotals is GetQueue without the list of partitions.
func (d Database) QueueTotals(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "read queue totals", `SELECT queen.get_queue_v2($1, $2, FALSE)`, queue, tenant)
}

// QueueDetailTotals is QueueDetail without the list of partitions.
func (d Database) QueueDetailTotals(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "read queue detail totals", `SELECT queen.get_queue_detail_v2($1, $2, FALSE)`, queue, tenant)
}

// QueueDepthTotals is QueueDepth without the list of partitions.
func (d Database) QueueDepthTotals(ctx context.Context, tenant uuid.UUID, queue, group string) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "read queue depth totals", `SELECT queen.log_queue_depth_v1($1, NULLIF($2, ''), $3, FALSE)`, queue, group, tenant)
}

// Namespaces lists the namespaces of a tenant (get_namespaces_v1).
func (d Database) Namespaces(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list namespaces", `SELECT queen.get_namespaces_v1($1)`, scope.Tenant)
}

// Tasks lists the tasks of a tenant (get_tasks_v1).
func (d Database) Tasks(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list tasks", `SELECT queen.get_tasks_v1($1)`, scope.Tenant)
}

// Overview returns a tenant's overview (get_overview_v2). For the default tenant it covers the whole
// installation, unless tenancy is on and another tenant has a queue.
func (d Database) Overview(ctx context.Context, scope sqlcall.Scope, tenancy bool) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "read the overview", `SELECT queen.get_overview_v2($1, $2)`, scope.Tenant, tenancy)
}

// QueueFilter selects queues. Empty values do not filter.
type QueueFilter struct {
	Contains  string // text in the name, in any letter case
	Namespace string
	Task      string
}

// QueuePage lists a page of queues with their stored statistics (queue_page_v1).
func (d Database) QueuePage(ctx context.Context, scope sqlcall.Scope, f QueueFilter, p store.SortedPage) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list page of queues",
		`SELECT queen.queue_page_v1($1, NULLIF($2, ''), NULLIF($3, ''), NULLIF($4, ''), $5, $6, NULLIF($7, ''), $8)`,
		scope.Tenant, f.Contains, f.Namespace, f.Task, p.Sort, p.Rank, p.After, p.Limit)
}

// PartitionDetail returns a partition with the position of each group (log_partition_detail_v1).
func (d Database) PartitionDetail(ctx context.Context, tenant uuid.UUID, queue, partition string) (json.RawMessage, error) {
	return listing.LastError.Opening(d.DB.Keys(), "groups")(
		sqlcall.For(d.DB, tenant).JSON(ctx, "read partition", `SELECT queen.log_partition_detail_v1($1, $2, $3)`, tenant, queue, partition))
}

// RetentionPage lists a page of queues with their retention rules and the groups for which old messages
// are kept (retention_page_v1). It examines at most the given number of partitions. An empty queue or
// contains does not filter.
func (d Database) RetentionPage(ctx context.Context, scope sqlcall.Scope, queue, contains string, p store.SortedPage, partitions int) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list retention", `SELECT queen.retention_page_v1($1, NULLIF($2, ''), NULLIF($3, ''), $4, NULLIF($5, ''), $6, $7)`,
		scope.Tenant, queue, contains, p.Rank, p.After, p.Limit, partitions)
}

// RefreshStatsNow refreshes immediately in one call, without the lock and without changing the
// schedule (log_refresh_all_stats_v1). It returns the summary for the HTTP response.
func (d Database) RefreshStatsNow(ctx context.Context) (json.RawMessage, error) {
	return sqlcall.ForAll(d.DB).JSON(ctx, "refresh stats", `SELECT queen.log_refresh_all_stats_v1()`)
}

// QueueList selects from the list of all queues. Zero values do not filter.
type QueueList struct {
	Namespace, Task string
	Limit, Offset   int
	Cached          bool // all counts come from the last statistics refresh
}

// ListQueues lists a tenant's queues by name (list_queues_v1).
func (d Database) ListQueues(ctx context.Context, scope sqlcall.Scope, l QueueList) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list queues", `SELECT queen.list_queues_v1($1, $2, NULLIF($3, ''), NULLIF($4, ''), NULLIF($5, 0), $6)`,
		scope.Tenant, l.Cached, l.Namespace, l.Task, l.Limit, l.Offset)
}

// GetQueue returns one queue with its options and partitions (get_queue_v2). For an unknown queue
// the result is an object with the key "error".
func (d Database) GetQueue(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "read queue", `SELECT queen.get_queue_v2($1, $2)`, queue, tenant)
}

// QueueDetail returns one queue with its consumer activity (get_queue_detail_v2). For an unknown
// queue the result is an object with the key "error".
func (d Database) QueueDetail(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "read queue detail", `SELECT queen.get_queue_detail_v2($1, $2)`, queue, tenant)
}

// QueueDepth returns a queue's backlog for a group, or for the slowest group if group is empty
// (log_queue_depth_v1). It returns nil for an unknown queue.
func (d Database) QueueDepth(ctx context.Context, tenant uuid.UUID, queue, group string) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "read queue depth", `SELECT queen.log_queue_depth_v1($1, NULLIF($2, ''), $3)`, queue, group, tenant)
}

// The limits of reading the staging backlog.
const (
	StagingRowsCounted  = 100_000 // of each staging table
	StagingQueuesListed = 1000
)

// StagingBacklog returns a tenant's staged messages, in total and by queue (staging_backlog_v1).
func (d Database) StagingBacklog(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "read the staging backlog", `SELECT queen.staging_backlog_v1($1, $2, $3)`,
		scope.Tenant, StagingRowsCounted, StagingQueuesListed)
}

// safeTimeMargin is the least distance from now that log_safe_time_v1 keeps.
const safeTimeMargin = 5 * time.Second

// PartitionsChanged lists the requested partitions (log_partitions_changed_v1) together with a safe
// time, before which all writes are visible. The safe time is read first, in its own statement
// (log_safe_time_v1), so that earlier writes have committed by the time the tables are read. floor
// is its minimum distance from now when other sessions' start times are hidden.
func (d Database) PartitionsChanged(ctx context.Context, tenant uuid.UUID, entries []ChangedEntry, floor time.Duration) (json.RawMessage, error) {
	const name = "list changed partitions"
	doc, err := json.Marshal(entries)
	if err != nil {
		return nil, fmt.Errorf("%s: write the entries: %w", name, err)
	}
	var out []byte
	err = sqlcall.For(d.DB, tenant).Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		var safe time.Time
		var degraded bool
		err := conn.QueryRow(ctx, `SELECT r_at, r_degraded FROM queen.log_safe_time_v1($1)`, floor.Milliseconds()).Scan(&safe, &degraded)
		if err != nil {
			return err
		}
		// Clients pass this time back. If the database's clock is ahead, they would miss what is written
		// after its correction. An earlier time is always safe.
		if local := time.Now().Add(-safeTimeMargin); local.Before(safe) {
			safe = local
		}
		return conn.QueryRow(ctx, `SELECT queen.log_partitions_changed_v1($1, $2, $3, $4)`, string(doc), safe, degraded, tenant).Scan(&out)
	})
	return out, err
}
