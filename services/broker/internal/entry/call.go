package entry

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// keyOperation is the key of Operation.Name in the audit log.
const keyOperation = "operation"

// Call is one request, from its arrival until its response is sent. It is not safe for concurrent use.
type Call struct {
	// Caller must be set before Enter.
	*Caller
	Request  limits.RequestMemory
	Response limits.ResponseMemory
	// Parsed is set by a front end that reserves the memory of a request and then reads it with
	// services/internal/wire. Those readers apply the same rules as this package, so payloads are scanned only once.
	// A consumer inside the broker sets it for its pops.
	Parsed bool

	gate    *Gate
	audited *Operation // nil unless End writes to the audit log
	notes   []slog.Attr
}

// Begin starts a call, which the front end must End. caller may be nil until it is identified.
func (g *Gate) Begin(caller *Caller) *Call {
	return &Call{Caller: caller, Request: g.Memory.Request(), Response: g.Memory.Response(), gate: g}
}

// Enter returns nil if the caller may make the call now. Repeating it does no harm.
func (c *Call) Enter(op *Operation) error {
	if op.audited && c.gate.Audit != nil {
		c.audited = op
	}
	c.Request.Class, c.Response.Tenant = op.class, c.Tenant
	switch err := c.gate.Authorize(c.Caller, op); {
	case err != nil:
		return err
	case !op.early && !c.gate.Connected():
		return ErrNotConnected
	case op.Public, op.AllTenants: // the operator's own tenant may be suspended
		return nil
	case op == ReadFindings && c.Tenant == store.DefaultTenant() && c.gate.Authorize(c.Caller, ReadStatistics) == nil:
		return nil // the report then covers only the installation
	}
	return c.gate.Suspensions.Check(c.Tenant)
}

// Audited reports whether End writes to the audit log. It does so even if the caller lacked the role.
func (c *Call) Audited() bool { return c.audited != nil }

// Note adds what a call acts on to its line in the audit log. The first value of a key stays.
func (c *Call) Note(attrs ...slog.Attr) {
	for _, a := range attrs {
		if c.Audited() && !slices.ContainsFunc(c.notes, func(n slog.Attr) bool { return n.Key == a.Key }) {
			c.notes = append(c.notes, a)
		}
	}
}

// End releases the memory of the call and audits it. how describes its origin and its outcome.
func (c *Call) End(ctx context.Context, how ...slog.Attr) {
	c.Request.Release()
	c.Response.Release()
	if c.Audited() {
		c.gate.Audit.LogAttrs(ctx, slog.LevelInfo, "audit", slices.Concat([]slog.Attr{
			slog.String(logging.KeySubject, c.Subject), slog.String(logging.KeyRole, strings.Join(c.Roles.Names(), ",")),
			slog.String(logging.KeyTenant, c.Tenant.String()), slog.String(keyOperation, c.audited.Name),
		}, how, c.notes)...)
	}
}

// Roles is a set of roles.
type Roles uint8

// The roles.
const (
	Admin Roles = 1 << iota
	ReadWrite
	ReadOnly
	WriteOnly
)

// Names returns the names of the roles in the set, beginning with the most privileged.
func (r Roles) Names() []string {
	names := []string{}
	for i, name := range [...]string{"admin", "read-write", "read-only", "write-only"} {
		if r&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// Caller is the sender of a request. Requests with the same token share one, so it must not be
// modified.
type Caller struct {
	Subject string // empty without a token, or if the token has none
	Roles   Roles
	Tenant  uuid.UUID
	// TenantInToken keeps a header from selecting another tenant.
	TenantInToken bool
	Queues        *QueueList
	Expires       time.Time // zero if the token does not expire
	// AcceptedUntil is Expires plus the allowed clock skew.
	AcceptedUntil time.Time
	// Exempt callers need no role, because the operator has opened their request to anyone.
	Exempt bool
}

// Wait returns how long a request of this caller may wait, at most limit. The wait ends when the
// token expires. A token that is accepted only because of the clock skew may wait until that has
// passed too, or its client would poll without a pause until then.
func (c *Caller) Wait(limit time.Duration) time.Duration {
	if c.Expires.IsZero() {
		return limit
	}
	left := time.Until(c.Expires)
	if left <= 0 {
		left = time.Until(c.AcceptedUntil)
	}
	return max(min(limit, left), 0)
}

// NotConnectedText explains ErrNotConnected.
const NotConnectedText = "the broker has not reached the database since it started"

// ErrNotConnected rejects a call to a broker with a spool that has started during an outage. It has
// neither checked the schema, nor read the switches and quotas, nor joined the mesh.
var ErrNotConnected = fmt.Errorf("%w: %s", pgdb.ErrPool, NotConnectedText)

// ForbiddenError rejects a caller that lacks a permission.
type ForbiddenError struct {
	Detail string
	Code   string // may be empty
}

// ErrAllQueues rejects a caller with a QueueList, for a call that cannot be restricted to those queues.
var ErrAllQueues = OutsideQueues("this call covers all queues")

// ForbiddenText is the text of every ForbiddenError, which existing clients may match.
const ForbiddenText = "Insufficient permissions"

func (e *ForbiddenError) Error() string { return ForbiddenText }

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
	// QueuesOf returns the queues of those ids that Call.CheckIDs knows.
	QueuesOf func(ctx context.Context, tenant uuid.UUID, ids []uuid.UUID) (map[uuid.UUID]string, error)
	// Audit receives the audit log. It is nil if callers cannot be told apart.
	Audit *slog.Logger
}

// OperatorOnly reports whether only an admin of the default tenant may make a call.
func (g *Gate) OperatorOnly(op *Operation) bool { return op.AllTenants && g.TenantsConnect }

// Authorize returns a *ForbiddenError unless the caller may make the call.
func (g *Gate) Authorize(caller *Caller, op *Operation) error {
	switch {
	case op.AllTenants && caller.Queues != nil:
		return ErrAllQueues
	case g.OperatorOnly(op):
		if caller.Roles&Admin == 0 || caller.Tenant != store.DefaultTenant() {
			return &ForbiddenError{Detail: "this route covers all tenants and needs the role admin in the default tenant"}
		}
	case op.AllTenants && caller.Tenant != store.DefaultTenant():
		return &ForbiddenError{Detail: "this route covers all tenants, so only the default tenant may use it"}
	case !op.Public && !caller.Exempt && caller.Roles&op.Roles == 0:
		return &ForbiddenError{Detail: "this route needs one of these roles: " + strings.Join(op.Roles.Names(), ", ")}
	}
	return nil
}

// CheckConsumer rejects the group of SQS consumers in a native call that would move its cursor past open
// messages. A tenant without an SQS queue may use the name, because earlier releases allowed it.
func (c *Call) CheckConsumer(ctx context.Context, group string) error {
	if group != store.SQSGroup {
		return nil
	}
	if reserved, err := c.gate.HasSQS(ctx, c.Tenant); !reserved {
		return dbcall.Failed("group lookup", err)
	}
	return wire.Invalid("the consumer group %s is reserved for SQS clients; use the SQS API or another group", group)
}

// checkConsumers is CheckConsumer for a list, with one lookup at most.
func checkConsumers[T any](ctx context.Context, c *Call, items []T, groupOf func(*T) string) error {
	for i := range items {
		if groupOf(&items[i]) == store.SQSGroup {
			return c.CheckConsumer(ctx, store.SQSGroup)
		}
	}
	return nil
}
