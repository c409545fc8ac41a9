package store

import (
	"context"
	"time"
)

// CompleteSuspensions does the work of AwaitWriters for all tenants that still need it (tenants_complete_suspensions_v1).
// A transaction that stays open is no error.
func (s *Store) CompleteSuspensions(ctx context.Context, wait time.Duration) error {
	return s.scanOne(ctx, "complete suspensions", `SELECT queen.tenants_complete_suspensions_v1($1)`, []any{wait.Milliseconds()}, nil)
}
