package store

import (
	"context"

	"github.com/google/uuid"
)

// SuspensionSummary returns the cause of a tenant's suspension, and the unfinished suspensions of all
// tenants (suspension_summary_v1).
func (s *Store) SuspensionSummary(ctx context.Context, tenant uuid.UUID) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "read the suspensions", `SELECT queen.suspension_summary_v1($1)`, tenant)
}
