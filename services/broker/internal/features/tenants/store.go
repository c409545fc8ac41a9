package tenants

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database calls the procedures for tenants.
type Database struct{ DB *pgdb.DB }

func (s *Service) database() Database { return Database{s.DB.DB} }

// ErrTenantInSplit is returned by SuspendTenant for a tenant that an unfinished split has suspended.
var ErrTenantInSplit = errors.New("a split has suspended the tenant")

// SuspendTenant makes the database reject the new writes of a tenant (tenant_suspend_v1). Those that have
// begun can commit until AwaitWriters has succeeded.
func (d Database) SuspendTenant(ctx context.Context, tenant uuid.UUID) error {
	var accepted bool
	err := sqlcall.For(d.DB, tenant).Yielding().Row(ctx, "suspend tenant", `SELECT queen.tenant_suspend_v1($1)`, []any{tenant}, &accepted)
	if err == nil && !accepted {
		return ErrTenantInSplit
	}
	return err
}

// ResumeTenant makes a tenant active (tenant_resume_v1). Otherwise obstacle is "erasing", "split" or, without
// force, "otherCell".
func (d Database) ResumeTenant(ctx context.Context, tenant uuid.UUID, force bool) (obstacle string, err error) {
	err = sqlcall.For(d.DB, tenant).Yielding().Row(ctx, "resume tenant", `SELECT COALESCE(queen.tenant_resume_v1($1, $2), '')`, []any{tenant, force}, &obstacle)
	return obstacle, err
}

// EraseTenant begins the erasure of a suspended tenant and returns "begun" (tenant_erase_v1). Otherwise it
// changes nothing and returns "active", "suspending", "erasing", "erased" or "split".
func (d Database) EraseTenant(ctx context.Context, tenant uuid.UUID) (outcome string, err error) {
	err = sqlcall.For(d.DB, tenant).Confirmed().Row(ctx, "erase tenant", `SELECT queen.tenant_erase_v1($1)`, []any{tenant}, &outcome)
	return outcome, err
}

// ErasureStep does the next step of a tenant's erasure and returns the rows that it worked on, which is 0 after the
// last step (tenant_erase_step_v1). It fails with ErrLocked instead of waiting long.
func (d Database) ErasureStep(ctx context.Context, tenant uuid.UUID, rows int) (worked int64, err error) {
	err = sqlcall.For(d.DB, tenant).RowWaiting(ctx, sqlcall.LongWait, "erasure step", `SELECT queen.tenant_erase_step_v1($1, $2)`, []any{tenant, rows}, &worked)
	return worked, err
}

// DescribeTenant returns the state, size and rates of a tenant, which need not have any data (tenant_v1).
func (d Database) DescribeTenant(ctx context.Context, tenant uuid.UUID) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "describe tenant", `SELECT queen.tenant_v1($1)`, tenant)
}

// TenantFilter selects a page of tenants.
type TenantFilter struct {
	After uuid.UUID // uuid.Nil for the first page
	Limit int
	State string // empty for all
}

// TenantPage returns a page of tenants by ascending id (tenants_page_v1).
func (d Database) TenantPage(ctx context.Context, f TenantFilter) (json.RawMessage, error) {
	return sqlcall.ForAll(d.DB).JSON(ctx, "list tenants", `SELECT queen.tenants_page_v1($1, $2, $3)`, f.After, f.Limit, f.State)
}
