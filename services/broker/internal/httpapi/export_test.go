package httpapi

import (
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

// Limits of the cache of pop queries.
const (
	KeptQueries    = keptQueries
	KeptQueryBytes = keptQueryBytes
)

// Queries returns the number of cached pop queries.
func (a *API) Queries() int { return a.pops.Len() }

// Use adds middleware to the router.
func (a *API) Use(middleware echo.MiddlewareFunc) { a.echo.Use(middleware) }

// Routes returns all routes, without their forms for HEAD and with a trailing slash.
func (a *API) Routes() (all []Route) {
	for key, r := range a.routes {
		if key == (routeKey{r.Method, r.Path}) {
			all = append(all, *r)
		}
	}
	return all
}

// Access is a class of roles, as openapi.yaml spells it.
type Access string

// The classes.
const Public, ReadOnly, WriteOnly, ReadWrite, Admin Access = "public", "read-only", "write-only", "read-write", "admin"

// Access returns the class of the route's operation.
func (r Route) Access() Access {
	if r.Operation.Public {
		return Public
	}
	return map[entry.Roles]Access{entry.Readers: ReadOnly, entry.Producers: WriteOnly, entry.Consumers: ReadWrite, entry.Admin: Admin}[r.Operation.Roles]
}
