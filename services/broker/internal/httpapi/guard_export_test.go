package httpapi

import (
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"
)

// HeaderAdmitted is set by the handlers of ReportCallers. It holds the tenant and the producer.
const HeaderAdmitted = "Admitted"

// RouterEntries returns every method and path of the router itself.
func (a *API) RouterEntries() []*echo.Route { return a.echo.Routes() }

// ReportCallers replaces the handlers by one that reports the caller, except those of the pop of a
// queue and of /auth/me. It also adds GET /unclassified without a class. Call it before the first
// request.
func (a *API) ReportCallers() {
	report := func(routed echo.Context) error {
		c := routed.(*Exchange)
		c.Response().Header().Set(HeaderAdmitted, c.Call.Tenant.String()+" "+c.Call.Subject)
		return c.RespondEmpty(http.StatusNoContent)
	}
	for _, r := range a.echo.Routes() {
		if r.Path != PopPath+"/queue/:queue" && !strings.HasPrefix(r.Path, IdentityPath) {
			a.echo.Add(r.Method, r.Path, report)
		}
	}
	a.echo.Add(http.MethodGet, "/unclassified", report)
}
