package httpapi_test

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
	"github.com/queenmq/queen/services/internal/store"
)

func jwtConfig() auth.Config {
	return auth.Config{
		Enabled: true, Algorithm: "HS256", Secret: "0123456789abcdef0123456789abcdef", RolesClaim: "role",
		RoleAdmin: "admin", RoleReadWrite: "read-write", RoleReadOnly: "read-only", RoleWriteOnly: "write-only",
	}
}

// bearer returns the header line with a token for the grant, which lasts an hour by default.
func bearer(t *testing.T, cfg auth.Config, g auth.Grant) string {
	t.Helper()
	if g.Lifetime == 0 {
		g.Lifetime = time.Hour
	}
	token, err := cfg.Sign(g, time.Now())
	require.NoError(t, err)
	return "Authorization: Bearer " + token + "\r\n"
}

// setupGuarded returns an API with real pops, whose other handlers only report their caller.
func setupGuarded(t *testing.T, cfg auth.Config) *parking {
	t.Helper()
	p := setupParking(t, func(d *parts) { d.auth = cfg })
	p.api.ReportCallers()
	return p
}

// rawClient sends requests on one connection.
type rawClient struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func (b *bundle) rawClient(t *testing.T) *rawClient {
	conn, in := b.dial()
	return &rawClient{t, conn, in}
}

func (c *rawClient) send(method, path, headers string) {
	c.t.Helper()
	_, err := fmt.Fprintf(c.conn, "%s %s HTTP/1.1\r\nHost: x\r\n%s\r\n", method, path, headers)
	require.NoError(c.t, err)
}

func (c *rawClient) receive(method string) (*http.Response, string) {
	c.t.Helper()
	res, err := http.ReadResponse(c.in, &http.Request{Method: method})
	require.NoError(c.t, err)
	body, err := io.ReadAll(res.Body)
	require.NoError(c.t, err)
	require.NoError(c.t, res.Body.Close())
	return res, string(body)
}

func (c *rawClient) call(method, path, headers string) (*http.Response, string) {
	c.t.Helper()
	c.send(method, path, headers)
	return c.receive(method)
}

// param matches a path parameter.
var param = regexp.MustCompile(`:\w+`)

// guardedRoute is one entry of the router, with its class according to openapi.yaml.
type guardedRoute struct {
	method, path string
	class        httpapi.Access
}

func guardedRoutes(t *testing.T, api *httpapi.API) []guardedRoute {
	t.Helper()
	classes := map[string]httpapi.Access{}
	for _, o := range operations(described(t)) {
		classes[o.method+" "+param.ReplaceAllString(o.route(), "x")] = httpapi.Access(o.Access)
	}
	var all []guardedRoute
	for _, e := range api.RouterEntries() {
		if e.Path == "/unclassified" {
			continue
		}
		path := param.ReplaceAllString(e.Path, "x")
		class, ok := classes[strings.Replace(e.Method, "HEAD", "GET", 1)+" "+strings.TrimSuffix(path, "/")]
		require.True(t, ok, "%s %s has no class", e.Method, e.Path)
		all = append(all, guardedRoute{e.Method, strings.ReplaceAll(path, "*", "x"), class})
	}
	require.Greater(t, len(all), len(classes))
	return all
}

// credential is a header line with the classes that it passes, or with the text of its 401.
type credential struct {
	name, header string
	passes       []httpapi.Access
	rejection    string
}

func credentials(t *testing.T, cfg auth.Config) []credential {
	t.Helper()
	role := func(r entry.Roles) string { return bearer(t, cfg, auth.Grant{Roles: r}) }
	otherSecret, otherAlgorithm, otherRoles := cfg, cfg, cfg
	otherSecret.Secret += "x"
	otherAlgorithm.Algorithm = "HS384"
	otherRoles.RoleAdmin = "root"
	admin := auth.Grant{Roles: entry.Admin}
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	return []credential{
		{name: "admin", header: role(entry.Admin), passes: []httpapi.Access{httpapi.ReadOnly, httpapi.WriteOnly, httpapi.ReadWrite, httpapi.Admin}},
		{name: "no token", rejection: "Authentication required"},
		{name: "read-write", header: role(entry.ReadWrite), passes: []httpapi.Access{httpapi.ReadOnly, httpapi.WriteOnly, httpapi.ReadWrite}},
		{name: "read-only", header: role(entry.ReadOnly), passes: []httpapi.Access{httpapi.ReadOnly}},
		{name: "write-only", header: role(entry.WriteOnly), passes: []httpapi.Access{httpapi.WriteOnly}},
		{name: "unknown role", header: bearer(t, otherRoles, admin)},
		{name: "expired", header: bearer(t, cfg, auth.Grant{Roles: entry.Admin, Lifetime: -time.Hour}), rejection: "Token has expired"},
		{name: "unsigned", header: "Authorization: Bearer " + encode(`{"alg":"none"}`) + "." + encode(`{"role":"admin"}`) + ".\r\n", rejection: "Unsupported token algorithm"},
		{name: "wrongly signed", header: bearer(t, otherSecret, admin), rejection: "Invalid token signature"},
		{name: "wrong algorithm", header: bearer(t, otherAlgorithm, admin), rejection: "Unsupported token algorithm"},
	}
}

// try sends one request and checks that the guard admits or rejects it as its class demands.
func (c *rawClient) try(r guardedRoute, cred credential) {
	c.t.Helper()
	res, body := c.call(r.method, r.path, cred.header)
	what := fmt.Sprintf("%s %s with %s: %s", r.method, r.path, cred.name, body)
	var status int
	var text string
	switch {
	case cred.rejection != "" && (r.class != httpapi.Public || strings.HasPrefix(r.path, "/auth/me")):
		status, text = http.StatusUnauthorized, cred.rejection
		require.Contains(c.t, res.Header.Get("WWW-Authenticate"), "Bearer", what)
	case r.class != httpapi.Public && !slices.Contains(cred.passes, r.class):
		status, text = http.StatusForbidden, "Insufficient permissions"
	default:
		require.Contains(c.t, []int{http.StatusOK, http.StatusNoContent}, res.StatusCode, what)
		return
	}
	require.Equal(c.t, status, res.StatusCode, what)
	require.Empty(c.t, res.Header.Get(httpapi.HeaderAdmitted), what)
	if r.method != http.MethodHead {
		require.Contains(c.t, body, `"error":"`+text+`"`, what)
	}
}

func TestEveryRouteChecksEveryTokenOnEveryKindOfConnection(t *testing.T) {
	t.Parallel()
	cfg := jwtConfig()
	creds := credentials(t, cfg)
	admin := creds[0].header
	for kind, run := range map[string]func(*testing.T, *parking, []guardedRoute){
		"new": func(t *testing.T, p *parking, routes []guardedRoute) {
			for _, r := range routes {
				for _, cred := range creds {
					c := p.rawClient(t)
					c.try(r, cred)
					require.NoError(t, c.conn.Close())
				}
			}
		},
		// An admin moves the connection to the fast path, and other users follow, as behind a proxy.
		"long-kept": func(t *testing.T, p *parking, routes []guardedRoute) {
			c := p.rawClient(t)
			for _, r := range routes {
				for range fastpath.Streak + 1 {
					c.send(http.MethodPost, "/api/v1/push", admin)
					c.receive(http.MethodPost)
				}
				for _, cred := range slices.Backward(creds) {
					c.try(r, cred)
				}
			}
		},
		// Each request follows an admin's pop that was parked.
		"parked": func(t *testing.T, p *parking, routes []guardedRoute) {
			var clients []*rawClient
			for range routes {
				clients = append(clients, p.rawClient(t))
			}
			parked := 0
			for _, cred := range creds {
				for _, c := range clients {
					c.send(http.MethodGet, fmt.Sprintf("/api/v1/pop/queue/q?wait=true&timeout=%d", 3*httpapi.ParkAfter.Milliseconds()), admin)
				}
				for _, c := range clients {
					res, body := c.receive(http.MethodGet)
					require.Equal(t, http.StatusNoContent, res.StatusCode, body)
				}
				parked += p.server.Parked()
				for i, c := range clients {
					c.try(routes[i], cred)
				}
			}
			require.NotZero(t, parked)
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			p := setupGuarded(t, cfg)
			run(t, p, guardedRoutes(t, p.api))
			for _, cred := range creds {
				if _, signature, ok := strings.Cut(strings.TrimSpace(cred.header), "."); ok {
					require.NotContains(t, p.log.String(), signature, "a token is in the log")
				}
			}
		})
	}
}

func TestUnknownAndUnclassifiedRoutesAreDenied(t *testing.T) {
	t.Parallel()
	cfg := jwtConfig()
	c, admin := setupGuarded(t, cfg).rawClient(t), bearer(t, cfg, auth.Grant{Roles: entry.Admin})
	for request, status := range map[string]int{
		"GET /unclassified": 404, "GET /api/v1/nothing": 404, "GET /api/v1/resources/queues/q/x/y": 404,
		"PUT /api/v1/push": 405, "OPTIONS /api/v1/push": 405, "HEAD /api/v1/pop/queue/q": 405,
	} {
		method, path, _ := strings.Cut(request, " ")
		res, _ := c.call(method, path, "")
		require.Equal(t, http.StatusUnauthorized, res.StatusCode, request)
		res, _ = c.call(method, path, admin)
		require.Equal(t, status, res.StatusCode, request)
	}
	res, _ := setupGuarded(t, auth.Config{}).rawClient(t).call(http.MethodGet, "/unclassified", "")
	require.Equal(t, http.StatusNotFound, res.StatusCode, "with authentication off too")
}

func TestSkippedPathsNeedNoToken(t *testing.T) {
	t.Parallel()
	cfg := jwtConfig()
	cfg.SkipPaths = "/, /status ,/api/v1/kv/open/,/metrics/"
	c := setupGuarded(t, cfg).rawClient(t)
	for path, status := range map[string]int{
		"/status": 204, "/api/v1/kv/open/key": 204, "/": 404,
		"/metrics": 401, "/metrics/prometheus": 401, "/api/v1/status": 401, "/api/v1/kv/opened/key": 401, "/api/v1/kv/open%2Fx/key": 401,
	} {
		res, _ := c.call(http.MethodGet, path, "")
		require.Equal(t, status, res.StatusCode, path)
	}
}

func TestTenantOfARequest(t *testing.T) {
	t.Parallel()
	one, two, def := uuid.New(), uuid.New(), store.DefaultTenant()
	header := func(value string) string { return "x-queen-tenant: " + value + "\r\n" }
	byHeader, byClaim := auth.Config{TenantHeader: true}, jwtConfig()
	byClaim.TenantClaim, byClaim.SkipPaths = "org", "/metrics/prometheus"
	token := func(r entry.Roles, tenant uuid.UUID) string {
		return bearer(t, byClaim, auth.Grant{Roles: r, Tenant: tenant})
	}
	byHeaderWithTokens, issuer := jwtConfig(), jwtConfig()
	byHeaderWithTokens.TenantHeader, issuer.TenantClaim = true, "tenant"
	ofTenant := bearer(t, issuer, auth.Grant{Roles: entry.Admin, Tenant: one})
	const queues = "/api/v1/resources/queues"
	type request struct {
		path, headers string
		status        int
		tenant        uuid.UUID // if the status is 204
	}
	for cfg, requests := range map[auth.Config][]request{
		{}: {
			{queues, header(def.String()), 204, def}, {queues, "", 204, def},
			{queues, header(one.String()), 400, def}, {queues, header("x"), 400, def}, {queues, header(""), 400, def},
		},
		byHeaderWithTokens: {
			{queues, ofTenant, 204, one}, {queues, ofTenant + header(one.String()), 204, one}, {queues, ofTenant + header(two.String()), 403, def},
			{queues, bearer(t, jwtConfig(), auth.Grant{Roles: entry.Admin}), 400, def},
		},
		byHeader: {
			{queues, "", 400, def}, {queues, header(" "), 400, def}, {queues, header(def.String()), 204, def},
			{queues, header(strings.ToUpper(one.String())), 204, one},
			{queues, header("x"), 400, def}, {queues, header(uuid.Nil.String()), 400, def}, {queues, header(one.URN()), 400, def},
			{queues, header(one.String()) + header(two.String()), 400, def},
			{"/api/v1/status", header(def.String()), 204, def}, {"/api/v1/system/maintenance", header(one.String()), 403, def},
			{"/api/v1/status", "", 400, def}, {"/api/v1/status", header(""), 400, def}, {"/health", "", 204, def}, {"/health", header("x"), 204, def},
		},
		byClaim: {
			{queues, token(entry.ReadOnly, one), 204, one}, {queues, token(entry.ReadOnly, one) + header(one.String()), 204, one},
			{queues, token(entry.Admin, one) + header(two.String()), 403, def}, {queues, token(entry.Admin, def) + header(two.String()), 403, def},
			{queues, bearer(t, jwtConfig(), auth.Grant{Roles: entry.Admin}), 403, def},
			{"/health", "", 204, def}, {"/metrics/prometheus", "", 401, def}, {"/metrics/prometheus/", token(entry.Admin, one), 403, def},
			{"/api/v1/status", token(entry.ReadWrite, def), 403, def}, {"/api/v1/system/maintenance", token(entry.Admin, one), 403, def},
			{"/metrics/prometheus", token(entry.Admin, def), 204, def}, {"/api/v1/system/maintenance", token(entry.Admin, def), 204, def},
		},
	} {
		c := setupGuarded(t, cfg).rawClient(t)
		for _, r := range requests {
			res, body := c.call(http.MethodGet, r.path, r.headers)
			require.Equal(t, r.status, res.StatusCode, "%v: %s", r, body)
			if r.status == http.StatusNoContent {
				require.Equal(t, r.tenant.String(), res.Header.Get(httpapi.HeaderAdmitted), r)
			}
		}
	}
}

func TestUsersThatShareAConnectionKeepTheirIdentity(t *testing.T) {
	t.Parallel()
	cfg := jwtConfig()
	cfg.TenantHeader = true
	c := setupGuarded(t, cfg).rawClient(t)
	tenants := []uuid.UUID{uuid.New(), uuid.New(), store.DefaultTenant()}
	tokens := []string{bearer(t, cfg, auth.Grant{Roles: entry.WriteOnly, Subject: "0"}), bearer(t, cfg, auth.Grant{Roles: entry.WriteOnly, Subject: "1"})}
	for i := range 4 * fastpath.Streak {
		res, _ := c.call(http.MethodPost, "/api/v1/push", tokens[i%2]+"x-queen-tenant: "+tenants[i%3].String()+"\r\n")
		require.Equal(t, fmt.Sprint(tenants[i%3], i%2), res.Header.Get(httpapi.HeaderAdmitted))
	}
}

func TestWaitingPopEndsWhenItsTokenExpires(t *testing.T) {
	t.Parallel()
	cfg := jwtConfig()
	cfg.SkewSeconds = 5 // lets a stalled test still present the token
	c := setupGuarded(t, cfg).rawClient(t)
	began := time.Now()
	res, _ := c.call(http.MethodGet, "/api/v1/pop/queue/q?wait=true&timeout=86400000", bearer(t, cfg, auth.Grant{Roles: entry.ReadWrite, Lifetime: time.Second}))
	require.Equal(t, http.StatusNoContent, res.StatusCode)
	require.Greater(t, time.Since(began), 900*time.Millisecond)
}

func TestIdentityOfAToken(t *testing.T) {
	t.Parallel()
	cfg, tenant := jwtConfig(), uuid.New()
	cfg.TenantClaim = "org"
	c := setupGuarded(t, cfg).rawClient(t)
	_, body := c.call(http.MethodGet, "/auth/me", "")
	require.JSONEq(t, `{"error":"Authentication required","code":"auth_required"}`, body)
	_, body = c.call(http.MethodGet, "/auth/me", bearer(t, cfg, auth.Grant{Roles: entry.Admin | entry.ReadOnly, Subject: "ops", Tenant: tenant}))
	require.Contains(t, body, `{"authenticated":true,"subject":"ops","roles":["admin","read-only"],"tenant":"`+tenant.String()+`","expiresAt":"`)
	require.Contains(t, body, `"is_operator":false`)
}

func TestAdminAndDestructiveCallsAreLogged(t *testing.T) {
	t.Parallel()
	cfg := jwtConfig()
	p := setupGuarded(t, cfg)
	c := p.rawClient(t)
	logged := map[string]bool{
		"DELETE /api/v1/resources/queues/q": true, "DELETE /api/v1/dlq?queue=q": true, "DELETE /api/v1/messages/p/t": true,
		"GET /api/v1/system/maintenance": true, "POST /api/v1/configure": true, "POST /api/v1/dlq/id/replay": true,
		"POST /api/v1/consumer-groups/g/queues/q/seek": true,
		"POST /api/v1/push":                            false, "POST /api/v1/ack": false, "GET /api/v1/dlq": false, "PUT /api/v1/kv/n/k": false,
		"PUT /api/v1/schedules/q/k": true, "POST /api/v1/timers": false, "POST /api/v1/ephemeral/push": false,
	}
	for request := range logged {
		method, path, _ := strings.Cut(request, " ")
		c.call(method, path, bearer(t, cfg, auth.Grant{Roles: entry.ReadWrite, Subject: "<" + request + ">"}))
	}
	require.NoError(t, c.conn.Close())
	require.NoError(t, p.stop()) // the line follows the response
	for request, want := range logged {
		require.Equal(t, want, strings.Contains(p.log.String(), "<"+request+">"), request)
	}
	require.Regexp(t, `audit.*<DELETE /api/v1/dlq\?queue=q>.*read-write.*127\.0\.0\.1.*403.*queue\W+q`, p.log.String())
}
