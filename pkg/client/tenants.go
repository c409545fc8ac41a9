package client

import (
	"context"
	"iter"
	"net/http"
	"time"
)

const tenantPath = "/api/v1/system/tenants/%s"

// DefaultTenant is the tenant of operators, and of every caller while tenancy is off.
const DefaultTenant = "00000000-0000-0000-0000-000000000001"

// TenantState says whether a tenant is served. In every state but TenantActive, its calls fail with
// [ErrTenantSuspended].
type TenantState string

// The states of a tenant.
const (
	TenantActive TenantState = "active"
	// TenantSuspending means that a transaction from before the suspension may still commit.
	TenantSuspending TenantState = "suspending"
	TenantSuspended  TenantState = "suspended"
	TenantErasing    TenantState = "erasing"
	TenantErased     TenantState = "erased"
)

// SuspensionCause says why a tenant is not active.
type SuspensionCause string

// The causes of a suspension.
const (
	// CauseOperator means a call of [Client.SuspendTenant].
	CauseOperator SuspensionCause = "operator"
	// CauseSplit means a split that is neither finished nor abandoned.
	CauseSplit SuspensionCause = "split"
	// CauseOtherCell means that a split has left the tenant in another cell.
	CauseOtherCell SuspensionCause = "otherCell"
)

// Tenant is the state, size and rates of a tenant in one cell. Only the operator may read or change it.
type Tenant struct {
	Original
	ID    string      `json:"id"`
	State TenantState `json:"state"`
	// Cause and SuspendedAt are zero for an active tenant.
	Cause       SuspensionCause `json:"cause"`
	SuspendedAt time.Time       `json:"suspendedAt"`

	Queues          int64   `json:"queues"`
	Partitions      int64   `json:"partitions"`
	PendingMessages int64   `json:"pendingMessages"`
	DeadLetters     int64   `json:"deadLetters"`
	Keys            int64   `json:"keys"`
	Timers          int64   `json:"timers"`
	Bytes           int64   `json:"bytes"`
	PushedPerSecond float64 `json:"pushedPerSecond"`
	PoppedPerSecond float64 `json:"poppedPerSecond"`
	// ApplicationRoles are the PostgreSQL roles that may call queen.send and queen.ack for the tenant.
	ApplicationRoles []string `json:"applicationRoles"`
}

// Tenants lists the tenants in a state by ascending id, or all if the state is empty.
func (c *Client) Tenants(ctx context.Context, state TenantState) iter.Seq2[Tenant, error] {
	// The broker's default page is short, because it adds up the size of every tenant in it.
	return listOf[Tenant](ctx, c, "/api/v1/system/tenants", queryOf("state", string(state)), "tenants")
}

// Tenant reads a tenant. Tenants need no registration, so an unknown one is active and empty.
func (c *Client) Tenant(ctx context.Context, id string) (Tenant, error) {
	return callFor[Tenant](ctx, c, Request{Path: Path(tenantPath, id)})
}

// SuspendTenant returns once nothing more can commit for the tenant. If one of its transactions stays
// open, the [*Error] has the code tenant_writers_open, and the state is [TenantSuspending]. The call
// can then be repeated.
func (c *Client) SuspendTenant(ctx context.Context, id string) (Tenant, error) {
	return callFor[Tenant](ctx, c, Request{Method: http.MethodPost, Path: Path(tenantPath+"/suspend", id), Idempotent: true})
}

// ResumeTenantOptions configures [Client.ResumeTenant].
type ResumeTenantOptions struct {
	// Force resumes a tenant that a split has left in another cell. Both cells can then write for it.
	Force bool
}

// ResumeTenant makes a tenant active. The broker rejects that with status 409 during an erasure or a
// split, and for a tenant of another cell.
func (c *Client) ResumeTenant(ctx context.Context, id string, options ResumeTenantOptions) (Tenant, error) {
	request := Request{Method: http.MethodPost, Path: Path(tenantPath+"/resume", id), Idempotent: true}
	if options.Force {
		request.Query = queryOf("force", "true")
	}
	return callFor[Tenant](ctx, c, request)
}

// DeleteTenant erases all data of a suspended tenant, which stays suspended. If the result is
// [TenantErasing], the erasure continues in the background, and the call can be repeated until it is
// [TenantErased]. The broker rejects it with status 409 for any other tenant, and during a split.
func (c *Client) DeleteTenant(ctx context.Context, id string) (Tenant, error) {
	return callFor[Tenant](ctx, c, Request{Method: http.MethodDelete, Path: Path(tenantPath, id), Idempotent: true})
}
