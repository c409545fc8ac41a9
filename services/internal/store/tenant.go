package store

import (
	"context"
	"encoding/json"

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

// DescribeTenant returns the state, size and rates of a tenant, which need not have any data (tenant_v1).
func (s *Store) DescribeTenant(ctx context.Context, tenant uuid.UUID) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).JSON(ctx, "describe tenant", `SELECT queen.tenant_v1($1)`, tenant)
}

// TenantFilter selects a page of tenants.
type TenantFilter struct {
	After uuid.UUID // uuid.Nil for the first page
	Limit int
	State string // empty for all
}

// TenantPage returns a page of tenants by ascending id (tenants_page_v1).
func (s *Store) TenantPage(ctx context.Context, f TenantFilter) (json.RawMessage, error) {
	return sqlcall.ForAll(s.db).JSON(ctx, "list tenants", `SELECT queen.tenants_page_v1($1, $2, $3)`, f.After, f.Limit, f.State)
}
