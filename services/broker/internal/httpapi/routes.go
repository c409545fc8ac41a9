package httpapi

import (
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
)

// Routes returns all routes in the order of their registration. It omits HEAD, which is served for
// every GET without side effects.
func (a *API) Routes() []Route { return append([]Route(nil), a.routes...) }

// add registers a route whose handler reads the query itself. Unless the path ends in a parameter,
// it is also served with a trailing slash.
func (a *API) add(method, path string, access Access, h echo.HandlerFunc) {
	route := Route{method, path, access}
	a.routes = append(a.routes, route)
	a.serve(method, route, h)
}

// addRead is like add for a GET without side effects, and also serves HEAD.
func (a *API) addRead(path string, access Access, h echo.HandlerFunc) {
	a.add(http.MethodGet, path, access, h)
	a.serve(http.MethodHead, Route{http.MethodGet, path, access}, h)
}

// serve adds the paths of a route to the router, and their rule to the guard.
func (a *API) serve(method string, route Route, h echo.HandlerFunc) {
	paths := []string{route.Path}
	if last := route.Path[strings.LastIndexByte(route.Path, '/')+1:]; !strings.ContainsAny(last, ":*") {
		paths = append(paths, route.Path+"/")
	}
	for _, path := range paths {
		a.echo.Add(method, path, h)
		a.rules[routeKey{method, path}] = &rule{Route: route, shared: route.installationWide(), logged: route.audited()}
	}
}

// route adds a route without parameters.
func (a *API) route(method, path string, access Access, h echo.HandlerFunc) {
	a.add(method, path, access, a.ignoringQuery(h))
}

// read adds a GET route that has no parameters and no side effects.
func (a *API) read(path string, access Access, h echo.HandlerFunc) {
	a.addRead(path, access, a.ignoringQuery(h))
}

// readWith is read for a route with parameters.
//
//nolint:unparam // every route states its access
func (a *API) readWith(path string, access Access, names *wire.Names, h queryHandler) {
	a.addRead(path, access, a.withQuery(names, h))
}

// hasExtraSegments reports whether the last path parameter contains slashes. The router assigns the
// whole rest of the path to that parameter if no longer route exists.
func hasExtraSegments(c echo.Context) bool {
	route := c.Path()
	return strings.HasPrefix(route[strings.LastIndexByte(route, '/')+1:], ":") &&
		strings.Count(c.Request().URL.RawPath, "/") != strings.Count(route, "/")
}
