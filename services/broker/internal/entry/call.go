package entry

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/limits"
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
	// pkg/wire. Those readers apply the same rules as this package, so payloads are scanned only once.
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
