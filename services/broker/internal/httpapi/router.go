package httpapi

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/wire"
)

// Handler serves a request that the guard has admitted. It responds, or returns an error for which the
// API responds.
type Handler func(c *Exchange) error

// Route is one method of one path, in the notation of the router.
type Route struct {
	Method, Path string
	Operation    *entry.Operation
	// Size says how large its responses can be.
	Size   limits.ResponseSize
	Queues QueueRule
}

type routeKey struct{ method, path string }

// Add registers a route. Unless the path ends in a parameter, it is also served with a trailing slash.
func (a *API) Add(method, path string, op *entry.Operation, h Handler) *Route {
	return a.serve(method, &Route{Method: method, Path: path, Operation: op, Queues: impliedRule(path, op)}, h)
}

// AddRead is like Add for a GET without side effects, and also serves HEAD.
func (a *API) AddRead(path string, op *entry.Operation, h Handler) *Route {
	return a.serve(http.MethodHead, a.Add(http.MethodGet, path, op, h), h)
}

func (a *API) serve(method string, route *Route, h Handler) *Route {
	paths := []string{route.Path}
	if last := route.Path[strings.LastIndexByte(route.Path, '/')+1:]; !strings.ContainsAny(last, ":*") {
		paths = append(paths, route.Path+"/")
	}
	for _, path := range paths {
		a.echo.Add(method, path, func(c echo.Context) error { return h(c.(*Exchange)) })
		a.routes[routeKey{method, path}] = route
	}
	return route
}

// routeOf returns the route that the router has found, or nil.
func (a *API) routeOf(c echo.Context) *Route {
	r := a.routes[routeKey{c.Request().Method, c.Path()}]
	if r == nil || hasExtraSegments(c) {
		return nil
	}
	c.SetPath(r.Path) // logs and metrics show the form with a trailing slash as the same route
	return r
}

// hasExtraSegments reports whether the last path parameter contains slashes. The router assigns the
// whole rest of the path to that parameter if no longer route exists.
func hasExtraSegments(c echo.Context) bool {
	route := c.Path()
	return strings.HasPrefix(route[strings.LastIndexByte(route, '/')+1:], ":") &&
		strings.Count(c.Request().URL.RawPath, "/") != strings.Count(route, "/")
}

// Handle adds a route without parameters.
func (a *API) Handle(method, path string, op *entry.Operation, h Handler) *Route {
	return a.Add(method, path, op, RejectingQuery(h))
}

// Read adds a GET route that has no parameters and no side effects.
func (a *API) Read(path string, op *entry.Operation, h Handler) *Route {
	return a.AddRead(path, op, RejectingQuery(h))
}

// ReadWith is Read for a route with parameters.
func (a *API) ReadWith(path string, op *entry.Operation, names *wire.Names, h QueryHandler) *Route {
	return a.AddRead(path, op, WithQuery(names, h))
}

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
	case r != nil && c.Call.Queues != nil:
		return cmp.Or(c.Call.Enter(op), c.applyQueueRule(r))
	case r != nil:
		return c.Call.Enter(op)
	case c.Get(echo.ContextKeyHeaderAllow) != nil && !hasExtraSegments(c):
		return cmp.Or(a.Gate.Authorize(c.Call.Caller, op), errMethod)
	}
	return cmp.Or(a.Gate.Authorize(c.Call.Caller, op), ErrNoRoute)
}

// identify returns the caller of a request, as far as its operation needs to know it.
func (a *API) identify(r *http.Request, op *entry.Operation) (caller *entry.Caller, err error) {
	if err := a.Sites.Check(r); err != nil {
		return nil, err
	}
	caller = a.Auth.Anonymous()
	if op.Public {
		return caller, nil
	}
	// JWT_SKIP_PATHS cannot open what is for the operator only, because its default includes /metrics.
	if op.Private || a.Gate.OperatorOnly(op) || !a.Auth.Skips(r.URL.RawPath) {
		if caller, err = a.Auth.Authenticate(r.Context(), r.Header); err != nil {
			return nil, err
		}
	}
	return a.Auth.WithTenant(caller, r)
}
