package store

import (
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// OwnedPartitions returns those of the given partitions that exist and belong to the tenant
// (log_owned_partitions_v1).
func (s *Store) OwnedPartitions(ctx context.Context, tenant uuid.UUID, partitions []uuid.UUID) (owned []uuid.UUID, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "check ownership", `SELECT queen.log_owned_partitions_v1($1, $2)`, []any{tenant, partitions}, &owned)
	return owned, err
}

// HasOtherTenants reports whether any queue belongs to a tenant other than the default one
// (has_other_tenants_v1).
func (s *Store) HasOtherTenants(ctx context.Context) (found bool, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "look for tenants", `SELECT queen.has_other_tenants_v1()`, nil, &found)
	return found, err
}
