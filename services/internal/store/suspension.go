package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Suspensions returns the version of the set of suspended tenants, and the set unless known is that
// version (suspensions_v1). The empty version means that no tenant was ever suspended. erased lists those whose
// erasure has begun or ended.
func (s *Store) Suspensions(ctx context.Context, known string) (version string, tenants, erased []uuid.UUID, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "read suspensions", `SELECT * FROM queen.suspensions_v1($1)`, []any{known}, &version, &tenants, &erased)
	return version, tenants, erased, err
}

// ErrTenantInSplit is returned by SuspendTenant for a tenant that an unfinished split has suspended.
var ErrTenantInSplit = errors.New("a split has suspended the tenant")

// SuspendTenant makes the database reject the new writes of a tenant (tenant_suspend_v1). Those that have
// begun can commit until AwaitWriters has succeeded.
func (s *Store) SuspendTenant(ctx context.Context, tenant uuid.UUID) error {
	var accepted bool
	err := sqlcall.For(s.db, tenant).Row(ctx, "suspend tenant", `SELECT queen.tenant_suspend_v1($1)`, []any{tenant}, &accepted)
	if err == nil && !accepted {
		return ErrTenantInSplit
	}
	return err
}

// OpenWritersError reports transactions that may still commit for a tenant that is being suspended.
type OpenWritersError struct {
	// PIDs are their processes in PostgreSQL, with 0 for a prepared transaction.
	PIDs []int
}

// Error implements error.
func (e *OpenWritersError) Error() string {
	names := make([]string, len(e.PIDs))
	for i, pid := range e.PIDs {
		if names[i] = "PostgreSQL process " + strconv.Itoa(pid); pid == 0 {
			names[i] = "a prepared transaction"
		}
	}
	return fmt.Sprintf("transactions that began before the suspension are still open (%s)", strings.Join(names, ", "))
}

// AwaitWriters completes the suspension of some tenants (tenants_await_writers_v1). It returns an *OpenWritersError
// if a transaction is still open after wait, which must be shorter than the statement timeout. It can be repeated.
func (s *Store) AwaitWriters(ctx context.Context, tenants []uuid.UUID, wait time.Duration) error {
	var open []int
	err := sqlcall.For(s.db, tenants...).Confirmed().Row(ctx, "await writers", `SELECT queen.tenants_await_writers_v1($1, $2)`,
		[]any{tenants, wait.Milliseconds()}, &open)
	if err == nil && len(open) > 0 {
		return &OpenWritersError{open}
	}
	return err
}

// ResumeTenant makes a tenant active (tenant_resume_v1). Otherwise obstacle is "erasing", "split" or, without
// force, "otherCell".
func (s *Store) ResumeTenant(ctx context.Context, tenant uuid.UUID, force bool) (obstacle string, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "resume tenant", `SELECT COALESCE(queen.tenant_resume_v1($1, $2), '')`, []any{tenant, force}, &obstacle)
	return obstacle, err
}

// SuspensionSummary returns the cause of a tenant's suspension, and the unfinished suspensions of all
// tenants (suspension_summary_v1).
func (s *Store) SuspensionSummary(ctx context.Context, tenant uuid.UUID) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).JSON(ctx, "read the suspensions", `SELECT queen.suspension_summary_v1($1)`, tenant)
}

// EraseTenant begins the erasure of a suspended tenant and returns "begun" (tenant_erase_v1). Otherwise it
// changes nothing and returns "active", "suspending", "erasing", "erased" or "split".
func (s *Store) EraseTenant(ctx context.Context, tenant uuid.UUID) (outcome string, err error) {
	err = sqlcall.For(s.db, tenant).Confirmed().Row(ctx, "erase tenant", `SELECT queen.tenant_erase_v1($1)`, []any{tenant}, &outcome)
	return outcome, err
}

// ErasureStep does the next step of a tenant's erasure and returns the rows that it worked on, which is 0 after the
// last step (tenant_erase_step_v1). It fails with ErrLocked instead of waiting long.
func (s *Store) ErasureStep(ctx context.Context, tenant uuid.UUID, rows int) (worked int64, err error) {
	err = sqlcall.For(s.db, tenant).RowAfter(ctx, sqlcall.LockTimeout(sqlcall.OperatorWaitMax), "erasure step", `SELECT queen.tenant_erase_step_v1($1, $2)`, []any{tenant, rows}, &worked)
	return worked, err
}
