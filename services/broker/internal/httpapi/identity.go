package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

func (a *API) addAuthRoutes() {
	a.Read(IdentityPath, entry.ReadPublic, a.me)
	a.Read("/auth/login", entry.ReadPublic, a.login)
	a.Add(http.MethodPost, "/auth/logout", entry.ReadPublic, a.logout)
}

// identity describes a caller.
type identity struct {
	Authenticated bool     `json:"authenticated"`
	Subject       *string  `json:"subject"`
	Roles         []string `json:"roles"`
	Tenant        string   `json:"tenant"`
	ExpiresAt     *string  `json:"expiresAt"`
	Queues        []string `json:"queues,omitzero"` // nil for all
	// ReadsInstallation reports whether the caller may use the read-only routes that cover all tenants.
	ReadsInstallation bool `json:"readsInstallation"`
	// IsOperator reports whether it may also use the other routes that cover all tenants.
	IsOperator bool `json:"is_operator"`
}

// me handles GET /auth/me. The route is public because a token without a role may use it too.
// Without authentication, every client is an operator.
func (a *API) me(c *Exchange) error {
	caller, err := a.Auth.Authenticate(c.Ctx(), c.Request().Header)
	if err == nil {
		caller, err = a.Auth.WithTenant(caller, c.Request())
	}
	if err != nil {
		return err
	}
	id := identity{
		Authenticated: a.Auth.Enabled(), Roles: caller.Roles.Names(), Tenant: caller.Tenant.String(), Queues: caller.Queues.Entries(),
		ReadsInstallation: a.Gate.Authorize(caller, entry.ReadStatistics) == nil,
		IsOperator:        a.Gate.Authorize(caller, entry.Operate) == nil,
	}
	if caller.Subject != "" {
		id.Subject = &caller.Subject
	}
	if !caller.Expires.IsZero() {
		id.ExpiresAt = new(caller.Expires.UTC().Format(time.RFC3339))
	}
	c.Response().Header().Set(echo.HeaderCacheControl, "no-store")
	return c.RespondValue(http.StatusOK, id)
}

const loginPage = `<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>Queen</title></head>
<body><p>This broker has no login of its own. If authentication is on, send a token from your identity provider or from <code>queen-broker token</code> in the header <code>Authorization</code>, or put a proxy in front that does.</p>%s</body>
</html>
`

// dashboardLink is relative, so that it also works under a path prefix.
const dashboardLink = `<p>In a browser, sign in to the <a href="%s">dashboard</a> with such a token.</p>`

// login handles GET /auth/login.
func (a *API) login(c *Exchange) error {
	link := ""
	if a.Dashboard != nil {
		link = fmt.Sprintf(dashboardLink, strings.Repeat("../", strings.Count(c.Request().URL.Path, "/")-1))
	}
	return c.RespondAs(http.StatusOK, echo.MIMETextHTMLCharsetUTF8, fmt.Appendf(nil, loginPage, link))
}

// logout handles POST /auth/logout. It does nothing, because the broker has no sessions.
func (a *API) logout(c *Exchange) error {
	return c.RespondValue(http.StatusOK, struct {
		Success bool `json:"success"`
	}{true})
}
