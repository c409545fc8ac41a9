package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// ErrNoTenant is the error of a Store from NewStrict for a call whose tenant is uuid.Nil.
var ErrNoTenant = errors.New("no tenant given")

// of returns the Store on which to run a call for the given tenants. That is s, or a Store that fails
// the call if s is strict and a tenant is missing. Every method that takes a tenant goes through it.
func (s *Store) of(tenants ...uuid.UUID) *Store {
	if s.strict && slices.Contains(tenants, uuid.Nil) {
		return &Store{db: noTenant{s.db}}
	}
	return s
}

// ofEach is Store.of for rows that each name a tenant.
func ofEach[Row any](s *Store, rows []Row, tenant func(*Row) uuid.UUID) *Store {
	for i := range rows {
		if failing := s.of(tenant(&rows[i])); failing != s {
			return failing
		}
	}
	return s
}

// noTenant is a database whose pool fails every call with ErrNoTenant.
type noTenant struct{ database }

// Do implements database.
func (noTenant) Do(_ context.Context, name string, _ func(context.Context, *pgx.Conn) error) error {
	return fmt.Errorf("%s: %w", name, ErrNoTenant)
}

// OwnedPartitions returns those of the given partitions that exist and belong to the tenant
// (log_owned_partitions_v1).
func (s *Store) OwnedPartitions(ctx context.Context, tenant uuid.UUID, partitions []uuid.UUID) (owned []uuid.UUID, err error) {
	err = s.of(tenant).scanOne(ctx, "check ownership", `SELECT queen.log_owned_partitions_v1($1, $2)`, []any{tenant, partitions}, &owned)
	return owned, err
}

// HasOtherTenants reports whether any queue belongs to a tenant other than the default one
// (has_other_tenants_v1).
func (s *Store) HasOtherTenants(ctx context.Context) (found bool, err error) {
	err = s.scanOne(ctx, "look for tenants", `SELECT queen.has_other_tenants_v1()`, nil, &found)
	return found, err
}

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
