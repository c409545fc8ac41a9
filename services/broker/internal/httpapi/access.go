package httpapi

import (
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
)

// Access is the class of roles that may use a route when requests are authenticated. The classes
// are not ordered: a write-only role cannot read, and a read-only role cannot write.
type Access int

// The access classes, with the roles that each admits.
const (
	ReadWrite Access = iota // read-write, admin; also the default
	Public                  // any client, with or without a token
	ReadOnly                // read-only, read-write, admin
	WriteOnly               // write-only, read-write, admin
	Admin                   // admin
)

// String returns the name of the class as openapi.yaml spells it.
func (a Access) String() string {
	return [...]string{"read-write", "public", "read-only", "write-only", "admin"}[a]
}

// Route is one method of one path, in the notation of the router.
type Route struct {
	Method, Path string
	Access       Access
}

// Routes returns all routes in the order of their registration. It omits HEAD, which is served for
// every GET without side effects.
func (a *API) Routes() []Route { return append([]Route(nil), a.routes...) }

// add registers a route whose handler reads the query itself. Unless the path ends in a parameter,
// it is also served with a trailing slash.
func (a *API) add(method, path string, access Access, h echo.HandlerFunc) {
	a.serve(method, path, h)
	a.routes = append(a.routes, Route{method, path, access})
}

// addRead is like add for a GET without side effects, and also serves HEAD.
func (a *API) addRead(path string, access Access, h echo.HandlerFunc) {
	a.add(http.MethodGet, path, access, h)
	a.serve(http.MethodHead, path, h)
}

func (a *API) serve(method, path string, h echo.HandlerFunc) {
	a.echo.Add(method, path, h)
	if last := path[strings.LastIndexByte(path, '/')+1:]; !strings.ContainsAny(last, ":*") {
		a.echo.Add(method, path+"/", func(c echo.Context) error {
			c.SetPath(path) // logs and metrics show both forms as one route
			return h(c)
		})
	}
}

// route adds a route without parameters.
//
//nolint:unparam // every route states its method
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
