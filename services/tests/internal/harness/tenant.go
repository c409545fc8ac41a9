package harness

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// variableAuth, if it is 1, switches authentication and tenancy on for every broker that has no such
// settings of its own. Its clients then belong to suiteTenant.
const variableAuth = "QUEEN_TEST_AUTH"

// DefaultTenant is the tenant of every request while tenancy is off.
const DefaultTenant = "00000000-0000-0000-0000-000000000001"

const (
	suiteTenant   = "7e57e57e-0000-4000-8000-000000000002"
	tokenSecret   = "the secret of the brokers under test, of 32 bytes or more"
	tenancyHeader = "QUEEN_TENANCY_HEADER=true"
)

// Tenant returns the tenant of the clients of a broker that has no security settings of its own.
func Tenant() string {
	if os.Getenv(variableAuth) == "1" {
		return suiteTenant
	}
	return DefaultTenant
}

// TokenSecret is the setting with which a broker accepts the tokens of Client.WithToken.
const TokenSecret = "JWT_SECRET=" + tokenSecret

// TenancyByClaim returns the settings of a broker that serves the clients of Client.WithToken.
func TenancyByClaim() []string {
	return []string{"JWT_ENABLED=true", TokenSecret, "JWT_TENANT_CLAIM=tenant"}
}

// TenancyByHeader returns the settings of a broker that serves the clients of Client.WithTenantHeader.
// The broker's own client names the default tenant.
func TenancyByHeader() []string {
	return []string{tenancyHeader, "QUEEN_KV_TRUSTED_PROXY=true"}
}

// authenticate gives the client of a broker the identity that its settings need, and applies QUEEN_TEST_AUTH to both.
func authenticate(env []string, c *Client) ([]string, *Client) {
	if slices.Contains(env, tenancyHeader) {
		return env, c.WithTenantHeader(DefaultTenant)
	}
	if Tenant() == DefaultTenant || slices.ContainsFunc(env, func(kv string) bool {
		return strings.HasPrefix(kv, "JWT_") || strings.HasPrefix(kv, "QUEEN_TENANCY_HEADER=")
	}) {
		return env, c
	}
	return slices.Concat(TenancyByClaim(), []string{"QUEEN_KV_REQUIRE_GRANT=false"}, env), c.WithToken(suiteTenant)
}

// WithToken returns a client that sends an admin token of the tenant, or of the default tenant on the
// routes of the whole installation.
func (c *Client) WithToken(tenant string) *Client { return c.WithSubject(tenant, "") }

// WithSubject is WithToken for a token with a subject, which messages carry as their producerSub.
func (c *Client) WithSubject(tenant, subject string) *Client {
	own, operator := "Bearer "+adminToken(tenant, subject), "Bearer "+adminToken(DefaultTenant, "")
	return c.with(func(path string) (name, value string) {
		if InstallationWide(path) {
			return "Authorization", operator
		}
		return "Authorization", own
	})
}

// WithQueues returns a client that sends an admin token for some queues of a tenant.
func (c *Client) WithQueues(tenant string, queues ...string) *Client {
	list, _ := json.Marshal(append([]string{}, queues...)) // strings always encode
	return c.WithBearer(signedToken(tenant, `"queues":`+string(list)+","))
}

// WithBearer returns a client that sends the given token.
func (c *Client) WithBearer(token string) *Client {
	return c.with(func(string) (name, value string) { return "Authorization", "Bearer " + token })
}

// WithTenantHeader returns a client that names the tenant in a header, as a trusted proxy does. On the routes
// of the whole installation it names the default tenant.
func (c *Client) WithTenantHeader(tenant string) *Client {
	return c.with(func(path string) (name, value string) {
		if InstallationWide(path) {
			return "X-Queen-Tenant", DefaultTenant
		}
		return "X-Queen-Tenant", tenant
	})
}

func (c *Client) with(identity func(path string) (name, value string)) *Client {
	return &Client{URL: c.URL, urls: c.urls, http: c.http, verify: c.verify, identity: identity}
}

// Identity returns the header that the client adds to a request for path. name is empty if it adds
// none. It is for tests that build their own requests.
func (c *Client) Identity(path string) (name, value string) {
	if c.identity == nil {
		return "", ""
	}
	return c.identity(path)
}

// InstallationWide reports whether the route of a path covers all tenants together.
func InstallationWide(path string) bool {
	path, _, _ = strings.Cut(path, "?")
	switch strings.TrimSuffix(path, "/") {
	case "/status", "/metrics", "/metrics/prometheus", "/api/v1/status", "/api/v1/status/buffers", "/api/v1/stats/refresh",
		"/api/v1/analytics/system-metrics", "/api/v1/analytics/worker-metrics", "/api/v1/analytics/postgres-stats",
		"/internal/api/shared-state/stats":
		return true
	}
	return strings.HasPrefix(path, "/api/v1/system/")
}

// adminToken returns a token, which has no subject if that is empty.
func adminToken(tenant, subject string) string {
	if subject != "" {
		subject = fmt.Sprintf(`"sub":%q,`, subject)
	}
	return signedToken(tenant, subject)
}

// signedToken returns an admin token with further claims, which end in a comma.
func signedToken(tenant, more string) string {
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{%s"role":"admin","tenant":%q,"exp":%d}`, more, tenant, time.Now().Add(24*time.Hour).Unix())
	signed := encode([]byte(`{"alg":"HS256","typ":"JWT"}`)) + "." + encode(claims)
	mac := hmac.New(sha256.New, []byte(tokenSecret))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}
