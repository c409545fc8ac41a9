package httpapi

import (
	"log/slog"
	"strings"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
)

// The guard runs inside the router, which net/http and the fast path both call for every request.
// It keeps nothing per connection and never modifies a request. A handler runs only if its method
// and path have a rule, so a route that was registered without a class cannot be reached.

// Keys of the echo context.
const (
	callerKey = "caller" // the *auth.Caller
	queueKey  = "queue"  // for the audit log, if the queue is named in the body
	streamKey = "stream" // for the audit log: the wire.StreamQuery that is registered
)

type routeKey struct{ method, path string }

// rule is what the guard knows about a route.
type rule struct {
	Route
	shared bool // see Route.installationWide
	logged bool // see Route.audited
}

// ruleOf returns the rule of the route that the router has found, or nil.
func (a *API) ruleOf(c echo.Context) *rule {
	r := a.rules[routeKey{c.Request().Method, c.Path()}]
	if r == nil || hasExtraSegments(c) {
		return nil
	}
	c.SetPath(r.Path) // logs and metrics show the form with a trailing slash as the same route
	return r
}

// guard returns nil if the handler of a request may run.
func (a *API) guard(c echo.Context, r *rule) error {
	if r != nil {
		if err := a.authorize(c, r); err != nil || a.deps.Connected() {
			return err
		}
		return r.whileUnconnected()
	}
	// Only a caller who may use the API learns which routes exist.
	if err := a.authorize(c, &rule{Route: Route{Access: ReadWrite}}); err != nil {
		return err
	}
	if c.Get(echo.ContextKeyHeaderAllow) != nil && !hasExtraSegments(c) {
		return errMethod
	}
	return errNoRoute
}

// authorize identifies the caller and checks that it may use the route.
func (a *API) authorize(c echo.Context, r *rule) (err error) {
	if !a.deps.Auth.Identifies() {
		return nil
	}
	req, caller := c.Request(), a.deps.Auth.Anonymous()
	// Tenants that reach the broker directly must not see or affect each other. JWT_SKIP_PATHS
	// cannot lift this, because its default includes the metrics.
	operatorOnly := r.shared && a.deps.Auth.TenantByClaim()
	needsToken := operatorOnly || r.Access != Public && !a.deps.Auth.Skips(req.URL.RawPath)
	if needsToken {
		if caller, err = a.deps.Auth.Authenticate(req.Context(), req.Header); err != nil {
			return err
		}
	}
	if operatorOnly || !r.shared && r.Access != Public {
		if caller, err = a.deps.Auth.WithTenant(caller, req.Header); err != nil {
			return err
		}
	}
	c.Set(callerKey, caller)
	switch {
	case operatorOnly && !a.isOperator(caller):
		return auth.Forbid("this route covers all tenants and needs the role admin in the default tenant")
	case !operatorOnly && needsToken && caller.Roles&r.Access.roles() == 0:
		return auth.Forbid("this route needs one of these roles: " + strings.Join(r.Access.roles().Names(), ", "))
	}
	return nil
}

// isOperator reports whether a caller may use the admin routes of the whole installation.
func (a *API) isOperator(caller *auth.Caller) bool {
	return caller.Roles&auth.Admin != 0 && (!a.deps.Auth.TenantByClaim() || caller.Tenant == store.DefaultTenant())
}

// caller returns the sender of a request that the guard has admitted.
func (a *API) caller(c echo.Context) *auth.Caller {
	if !a.deps.Auth.Identifies() {
		return a.deps.Auth.Anonymous()
	}
	return c.Get(callerKey).(*auth.Caller) // a panic fails the request, which is safer than assuming a tenant
}

// tenant returns the tenant of a request.
func (a *API) tenant(c echo.Context) uuid.UUID { return a.caller(c).Tenant }

// producer returns the subject of the request's token, which is stored with its messages.
func (a *API) producer(c echo.Context) string { return a.caller(c).Subject }

// audit logs who called an admin or destructive route, even if the caller lacked the role.
func (a *API) audit(c echo.Context, r *rule) {
	if r == nil || !r.logged {
		return
	}
	caller, identified := c.Get(callerKey).(*auth.Caller)
	if !identified {
		return
	}
	req := c.Request()
	attrs := []slog.Attr{
		slog.String(logging.KeySubject, caller.Subject), slog.String(logging.KeyRole, strings.Join(caller.Roles.Names(), ",")),
		slog.String(logging.KeyTenant, caller.Tenant.String()), slog.String(logging.KeyAddr, req.RemoteAddr),
		slog.String(logging.KeyMethod, req.Method), slog.String(logging.KeyRoute, r.Path), slog.String(logging.KeyPath, req.URL.RawPath),
		slog.Int(logging.KeyStatus, c.Response().Status),
	}
	if queue, ok := c.Get(queueKey).(string); ok {
		attrs = append(attrs, slog.String(logging.KeyQueue, queue))
	}
	if q, ok := c.Get(streamKey).(wire.StreamQuery); ok {
		attrs = append(attrs, slog.String(logging.KeyStreamQuery, q.Name), slog.Bool(logging.KeyReset, q.Reset))
	}
	a.deps.Log.LogAttrs(req.Context(), slog.LevelInfo, "audit", append(attrs, requestAttrs(c)...)...)
}
