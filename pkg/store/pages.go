package store

import (
	"context"

	"github.com/google/uuid"
)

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
func (s *Store) QueuePage(ctx context.Context, tenant uuid.UUID, f QueueFilter, p SortedPage) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "list page of queues",
		`SELECT queen.queue_page_v1($1, NULLIF($2, ''), NULLIF($3, ''), NULLIF($4, ''), $5, $6, NULLIF($7, ''), $8)`,
		tenant, f.Contains, f.Namespace, f.Task, p.Sort, p.Rank, p.After, p.Limit)
}

// PartitionPage lists a page of the partitions whose names start with prefix, in one queue or, if
// queue is empty, in all (log_partition_page_v1).
func (s *Store) PartitionPage(ctx context.Context, tenant uuid.UUID, queue, prefix string, p SortedPage) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "find partitions", `SELECT queen.log_partition_page_v1($1, NULLIF($2, ''), $3, $4, NULLIF($5, ''), $6)`,
		tenant, queue, prefix, p.Rank, p.After, p.Limit)
}

// PartitionDetail returns a partition with the position of each group (log_partition_detail_v1).
func (s *Store) PartitionDetail(ctx context.Context, tenant uuid.UUID, queue, partition string) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "read partition", `SELECT queen.log_partition_detail_v1($1, $2, $3)`, tenant, queue, partition)
}

// RetentionPage lists a page of queues with their retention rules and the groups for which old messages
// are kept (retention_page_v1). It examines at most the given number of partitions. An empty queue or
// contains does not filter.
func (s *Store) RetentionPage(ctx context.Context, tenant uuid.UUID, queue, contains string, p SortedPage, partitions int) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "list retention", `SELECT queen.retention_page_v1($1, NULLIF($2, ''), NULLIF($3, ''), $4, NULLIF($5, ''), $6, $7)`,
		tenant, queue, contains, p.Rank, p.After, p.Limit, partitions)
}
