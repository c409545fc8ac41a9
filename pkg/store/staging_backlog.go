package store

import (
	"context"

	"github.com/google/uuid"
)

// The limits of reading the staging backlog.
const (
	StagingRowsCounted  = 100_000 // of each staging table
	StagingQueuesListed = 1000
)

// StagingMetrics describes the work that waits for a sweeper, over all tenants.
type StagingMetrics struct {
	Messages            int64   // that are due; at most StagingRowsCounted
	OldestSeconds       float64 // since the oldest of them became due
	ScheduleLateSeconds float64 // of the most overdue schedule
}

// StagingBacklog returns a tenant's staged messages, in total and by queue (staging_backlog_v1).
func (s *Store) StagingBacklog(ctx context.Context, tenant uuid.UUID) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "read the staging backlog", `SELECT queen.staging_backlog_v1($1, $2, $3)`,
		tenant, StagingRowsCounted, StagingQueuesListed)
}
