package httpapi_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
	"github.com/queenmq/queen/services/broker/web"
	"github.com/queenmq/queen/services/internal/store"
)

func setupDashboard(t *testing.T, cfg auth.Config) (*bundle, web.Dashboard) {
	t.Helper()
	files, err := web.Load()
	require.NoError(t, err)
	return setup(t, func(d *parts) {
		d.Dashboard = files
		d.auth = cfg
	}), files
}

func TestDashboardNeedsNoToken(t *testing.T) {
	t.Parallel()
	b, files := setupDashboard(t, jwtConfig())
	c := b.rawClient(t)
	for range fastpath.Streak + 1 { // a proxy may reuse a connection of the fast path
		c.call(http.MethodPost, "/api/v1/push", "")
	}
	for path, file := range files {
		res, body := c.call(http.MethodGet, path+"?from=mail", "")
		require.Equal(t, http.StatusOK, res.StatusCode, path)
		require.Len(t, body, file.Size(), path)
		res, _ = c.call(http.MethodHead, path, "")
		require.Equal(t, http.StatusOK, res.StatusCode, path)
	}
	res, _ := c.call(http.MethodGet, "/api/v1/resources/queues", "")
	require.Equal(t, http.StatusUnauthorized, res.StatusCode)
	_, body := c.call(http.MethodGet, "/auth/login", "")
	require.Contains(t, body, `<a href="../">`)
}

func TestDashboardLeavesOtherRequestsToTheRouter(t *testing.T) {
	t.Parallel()
	b, _ := setupDashboard(t, auth.Config{})
	for _, path := range []string{"/queues", "/assets", "/assets/", "/assets/missing.js", "/assets/../index.html", "/NOTICE.txt"} {
		b.want(http.MethodGet, path, "", http.StatusNotFound, noRoute)
	}
	b.want(http.MethodPost, "/", "", http.StatusNotFound, noRoute)
}

func TestDashboardSwitchedOff(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.want(http.MethodGet, "/", "", http.StatusNotFound, noRoute)
	_, body := b.call(http.MethodGet, "/auth/login", "")
	require.NotContains(t, body, "dashboard")
}

func TestIdentitySaysWhoReadsTheInstallation(t *testing.T) {
	t.Parallel()
	byClaim := jwtConfig()
	byClaim.TenantClaim = "org"
	for name, tc := range map[string]struct {
		cfg   auth.Config
		grant auth.Grant
		reads bool
	}{
		"read-only":                  {jwtConfig(), auth.Grant{Roles: entry.ReadOnly}, true},
		"write-only":                 {jwtConfig(), auth.Grant{Roles: entry.WriteOnly}, false},
		"operator":                   {byClaim, auth.Grant{Roles: entry.Admin, Tenant: store.DefaultTenant()}, true},
		"reader in a shared cluster": {byClaim, auth.Grant{Roles: entry.ReadOnly, Tenant: store.DefaultTenant()}, false},
		"admin of another tenant":    {byClaim, auth.Grant{Roles: entry.Admin, Tenant: uuid.New()}, false},
	} {
		b, _ := setupDashboard(t, tc.cfg)
		c, token := b.rawClient(t), bearer(t, tc.cfg, tc.grant)
		_, body := c.call(http.MethodGet, "/auth/me", token)
		require.Contains(t, body, fmt.Sprintf(`"readsInstallation":%t`, tc.reads), name)
		res, _ := c.call(http.MethodGet, "/status", token)
		require.Equal(t, tc.reads, res.StatusCode != http.StatusForbidden, name)
	}
}
