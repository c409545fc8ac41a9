package httpapi

import (
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
)

// Access is who may use a route where requests are authenticated. The classes are
// no ladder: whoever may only write reads nothing, and the reverse.
type Access int

// The classes of access, with the roles that pass.
const (
	ReadWrite Access = iota // read-write, admin; also for what is not known
	Public                  // everybody, with or without a token
	ReadOnly                // read-only, read-write, admin
	WriteOnly               // write-only, read-write, admin
	Admin                   // admin
)

// String is the class as documents write it.
func (a Access) String() string {
	return [...]string{"read-write", "public", "read-only", "write-only", "admin"}[a]
}

// Route is one method of one path, in the notation of the router.
type Route struct {
	Method, Path string
	Access       Access
}

// Routes are the routes of the surface, in the order of their registration. HEAD,
// which stands beside every GET that changes nothing, is left out.
func (a *API) Routes() []Route { return append([]Route(nil), a.routes...) }

// add adds a route whose handler takes care of the query. A path that does not end in a name of
// the user's is also served with a trailing slash.
func (a *API) add(method, path string, access Access, h echo.HandlerFunc) {
	a.serve(method, path, h)
	a.routes = append(a.routes, Route{method, path, access})
}

// addRead is add for a route that changes nothing, so that HEAD is harmless.
func (a *API) addRead(path string, access Access, h echo.HandlerFunc) {
	a.add(http.MethodGet, path, access, h)
	a.serve(http.MethodHead, path, h)
}

func (a *API) serve(method, path string, h echo.HandlerFunc) {
	a.echo.Add(method, path, h)
	if last := path[strings.LastIndexByte(path, '/')+1:]; !strings.ContainsAny(last, ":*") {
		a.echo.Add(method, path+"/", func(c echo.Context) error {
			c.SetPath(path) // one route in logs and metrics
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

// read adds a route without parameters that changes nothing.
func (a *API) read(path string, access Access, h echo.HandlerFunc) {
	a.addRead(path, access, a.ignoringQuery(h))
}

// readWith is read for a route with parameters.
//
//nolint:unparam // every route states its access
func (a *API) readWith(path string, access Access, names *wire.Names, h queryHandler) {
	a.addRead(path, access, a.withQuery(names, h))
}

// strays tells whether the last name in the path has swallowed slashes: the router
// gives such a name all the rest of the path when no route goes on below it.
func strays(c echo.Context) bool {
	route := c.Path()
	return strings.HasPrefix(route[strings.LastIndexByte(route, '/')+1:], ":") &&
		strings.Count(c.Request().URL.RawPath, "/") != strings.Count(route, "/")
}
