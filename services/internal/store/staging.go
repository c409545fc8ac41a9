package store

import (
	"context"
	"encoding/json"

	"github.com/queenmq/queen/services/internal/sqlcall"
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
func (s *Store) StagingBacklog(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "read the staging backlog", `SELECT queen.staging_backlog_v1($1, $2, $3)`,
		scope.Tenant, StagingRowsCounted, StagingQueuesListed)
}

// PushArrays returns segments as the leading array arguments of a procedure that pushes them, such as log_staged_move_v1.
func PushArrays(segs []PushSegment) []any {
	c := newPushColumns(segs, true)
	return []any{c.tenants, c.queues, c.partitions, c.counts, c.hashes, c.blobs, c.verified, c.pids, c.windows, c.suspectSegs, c.suspectBases}
}

// PushResults decodes the JSON in which such a procedure returns the results for n segments.
func PushResults(text []byte, n int) ([]PushVerdict, error) { return parseResults(text, n) }
