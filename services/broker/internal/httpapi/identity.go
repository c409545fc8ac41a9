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

// localName is the name of the only cluster and cell, and of the only user of a broker without
// authentication.
const localName = "local"

// headerActCluster is the header with which a dashboard behind a proxy selects a cluster.
const headerActCluster = "x-queen-act-cluster"

type cluster struct {
	ID         string `json:"id"`
	Slug       string `json:"slug"`
	TenantSlug string `json:"tenant_slug"`
	CellSlug   string `json:"cell_slug"`
	Status     string `json:"status"`
	Role       string `json:"role"`
}

type actingCluster struct {
	ID   string `json:"id"`
	Slug string `json:"slug"`
}

// identity describes a caller. The members from UserID on are those that the original dashboard reads.
type identity struct {
	Authenticated bool     `json:"authenticated"`
	Subject       *string  `json:"subject"`
	Roles         []string `json:"roles"`
	Tenant        string   `json:"tenant"`
	ExpiresAt     *string  `json:"expiresAt"`
	Queues        []string `json:"queues,omitzero"` // nil for all
	// ReadsInstallation reports whether the caller may use the read-only routes that cover all tenants.
	ReadsInstallation bool `json:"readsInstallation"`

	UserID           string        `json:"user_id"`
	Email            string        `json:"email"`
	Clusters         []cluster     `json:"clusters"`
	ActingCluster    actingCluster `json:"acting_cluster"`
	ActClusterHeader string        `json:"act_cluster_header"`
	IsOperator       bool          `json:"is_operator"`
	OperatorEnabled  bool          `json:"operator_enabled"`
	OperatorLive     bool          `json:"operator_live"`
	Standalone       bool          `json:"standalone"`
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
	tenant, operator := caller.Tenant.String(), a.Gate.Authorize(caller, entry.Operate) == nil
	id := identity{
		Authenticated: a.Auth.Enabled(), Roles: caller.Roles.Names(), Tenant: tenant, Queues: caller.Queues.Entries(),
		ReadsInstallation: a.Gate.Authorize(caller, entry.ReadStatistics) == nil,

		UserID: localName, Email: localName + "@localhost",
		Clusters:      []cluster{{ID: tenant, Slug: localName, TenantSlug: localName, CellSlug: localName, Status: "active"}},
		ActingCluster: actingCluster{tenant, localName}, ActClusterHeader: headerActCluster,
		IsOperator: operator, OperatorEnabled: operator, OperatorLive: operator, Standalone: true,
	}
	if id.Authenticated {
		id.UserID, id.Email = caller.Subject, ""
	}
	if len(id.Roles) > 0 {
		id.Clusters[0].Role = id.Roles[0]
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
