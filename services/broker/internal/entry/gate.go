package entry

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// NotConnectedText explains ErrNotConnected.
const NotConnectedText = "the broker has not reached the database since it started"

// ErrNotConnected rejects a call to a broker with a spool that has started during an outage. It has
// neither checked the schema, nor read the switches and quotas, nor joined the mesh.
var ErrNotConnected = fmt.Errorf("%w: %s", pgdb.ErrPool, NotConnectedText)

// ForbiddenError rejects a caller that lacks a permission.
type ForbiddenError struct{ Detail string }

// Error returns a text that existing clients may match.
func (e *ForbiddenError) Error() string { return "Insufficient permissions" }

// Gate begins the calls of all front ends of one broker. It is safe for concurrent use.
type Gate struct {
	Memory     *limits.Memory
	Slots      *Slots
	DigestKeys *DigestKeys
	// TenantsConnect is true if tenants reach the broker directly, and not through a proxy that
	// keeps them away from the state of the installation.
	TenantsConnect bool
	// Connected reports whether the broker has reached its database since it started.
	Connected func() bool
	// Suspensions rejects the calls of suspended tenants.
	Suspensions *limits.Suspensions
	// HasSQS reports whether a tenant has an SQS queue.
	HasSQS func(context.Context, uuid.UUID) (bool, error)
	// Audit receives the audit log. It is nil if callers cannot be told apart.
	Audit *slog.Logger
}

// OperatorOnly reports whether only an admin of the default tenant may make a call, even a public one.
func (g *Gate) OperatorOnly(op *Operation) bool { return op.AllTenants && g.TenantsConnect }

// Authorize returns a *ForbiddenError unless the caller may make the call.
func (g *Gate) Authorize(caller *Caller, op *Operation) error {
	switch {
	case g.OperatorOnly(op):
		if caller.Roles&Admin == 0 || caller.Tenant != store.DefaultTenant() {
			return &ForbiddenError{"this route covers all tenants and needs the role admin in the default tenant"}
		}
	case !op.Public && !caller.Exempt && caller.Roles&op.Roles == 0:
		return &ForbiddenError{"this route needs one of these roles: " + strings.Join(op.Roles.Names(), ", ")}
	}
	return nil
}
