package httpapi

import (
	"cmp"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

// The guard runs inside the router, which net/http and the fast path both call for every request.
// It keeps nothing per connection and never modifies a request. A handler runs only if its method
// and path have a Route, so one that was registered without an operation cannot be reached.

// unknownRoute is the operation of any other request. Only a caller who may use the API learns which
// routes exist.
var unknownRoute = &entry.Operation{Roles: entry.Consumers}

// guard returns nil if the handler of a request may run. It applies the entry rules before the body is
// read, so that a caller without the role takes no memory.
func (a *API) guard(c *Exchange, r *Route) (err error) {
	op := unknownRoute
	if r != nil {
		op = r.Operation
	}
	switch c.Call.Caller, err = a.identify(c.Request(), op); {
	case err != nil:
		return err
	case r != nil:
		return c.Call.Enter(op)
	case c.Get(echo.ContextKeyHeaderAllow) != nil && !hasExtraSegments(c):
		return cmp.Or(a.Gate.Authorize(c.Call.Caller, op), errMethod)
	}
	return cmp.Or(a.Gate.Authorize(c.Call.Caller, op), ErrNoRoute)
}

// identify returns the caller of a request, as far as its operation needs to know it.
func (a *API) identify(r *http.Request, op *entry.Operation) (caller *entry.Caller, err error) {
	caller = a.Auth.Anonymous()
	// JWT_SKIP_PATHS cannot open what is for the operator only, because its default includes the metrics.
	operatorOnly := a.Gate.OperatorOnly(op)
	if operatorOnly || !op.Public && !a.Auth.Skips(r.URL.RawPath) {
		if caller, err = a.Auth.Authenticate(r.Context(), r.Header); err != nil {
			return nil, err
		}
	}
	if operatorOnly || !op.AllTenants && !op.Public {
		return a.Auth.WithTenant(caller, r.Header)
	}
	return caller, nil
}
