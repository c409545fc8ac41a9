package store

import (
	"context"

	"github.com/google/uuid"
)

// EraseTenant begins the erasure of a suspended tenant and returns "begun" (tenant_erase_v1). Otherwise it
// changes nothing and returns "active", "suspending", "erasing", "erased" or "split".
func (s *Store) EraseTenant(ctx context.Context, tenant uuid.UUID) (outcome string, err error) {
	err = s.of(tenant).confirmed().scanOne(ctx, "erase tenant", `SELECT queen.tenant_erase_v1($1)`, []any{tenant}, &outcome)
	return outcome, err
}

// ErasureStep does the next step of a tenant's erasure and returns the rows that it worked on, which is 0 after the
// last step (tenant_erase_step_v1). It fails with ErrLocked instead of waiting long.
func (s *Store) ErasureStep(ctx context.Context, tenant uuid.UUID, rows int) (worked int64, err error) {
	limit := lockLimit{`SELECT set_config('lock_timeout', $1::bigint::text, TRUE)`, []any{operatorWaitMax.Milliseconds()}}
	err = s.of(tenant).scanLimited(ctx, "erasure step", limit, `SELECT queen.tenant_erase_step_v1($1, $2)`, []any{tenant, rows}, &worked)
	return worked, err
}

// ErasureStep is Store.ErasureStep for any tenant that is being erased (tenants_erase_next_v1).
func (m *MaintenanceSession) ErasureStep(ctx context.Context, rows int) (worked int64, err error) {
	err = m.write(ctx, "erasure step", `SELECT queen.tenants_erase_next_v1($1)`, []any{rows}, &worked)
	return worked, err
}
