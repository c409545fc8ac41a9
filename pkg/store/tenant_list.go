package store

import (
	"context"

	"github.com/google/uuid"
)

// DescribeTenant returns the state, size and rates of a tenant, which need not have any data (tenant_v1).
func (s *Store) DescribeTenant(ctx context.Context, tenant uuid.UUID) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "describe tenant", `SELECT queen.tenant_v1($1)`, tenant)
}

// TenantFilter selects a page of tenants.
type TenantFilter struct {
	After uuid.UUID // uuid.Nil for the first page
	Limit int
	State string // empty for all
}

// TenantPage returns a page of tenants by ascending id (tenants_page_v1).
func (s *Store) TenantPage(ctx context.Context, f TenantFilter) (RawJSON, error) {
	return s.rawJSON(ctx, "list tenants", `SELECT queen.tenants_page_v1($1, $2, $3)`, f.After, f.Limit, f.State)
}
