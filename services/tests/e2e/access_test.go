package e2e_test

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// noTokens keeps QUEEN_TEST_AUTH from switching them on. A blank value counts as unset.
const noTokens = "JWT_ENABLED="

// getAs sends a GET with a host, which may be empty, and headers that are Name=value.
func getAs(t *testing.T, url, host string, headers ...string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	req.Host, req.Close = cmp.Or(host, req.Host), true
	for _, header := range headers {
		name, value, _ := strings.Cut(header, "=")
		req.Header.Set(name, value)
	}
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	return res.StatusCode, string(body)
}

func TestEveryPortOfAnOpenBrokerIsOnLoopbackAndRejectsOtherSites(t *testing.T) {
	t.Parallel()
	ops := freeport.For(t)
	b := harness.StartSetup(t, harness.Setup{Brokers: 1, SQS: true, Env: []string{
		noTokens, "QUEEN_BIND_ADDR=", fmt.Sprint("QUEEN_OPS_ADDR=:", ops), "QUEEN_ALLOWED_HOSTS=queen.test", "QUEEN_ALLOWED_ORIGINS=http://localhost:3000",
	}})
	require.Len(t, regexp.MustCompile(`(listening for clients|operations listener started)" addr=127\.0\.0\.1:`).FindAllString(b.Log(), -1), 3, b.Log())
	require.Equal(t, http.StatusCreated, b.Post(t, "/api/v1/push", `{"items":[{"queue":"salaries","payload":1}]}`).Status)

	const crossSite = "Sec-Fetch-Site=cross-site"
	pop := b.URL + "/api/v1/pop/queue/salaries?autoAck=true&wait=true"
	for _, url := range []string{pop, b.SQS + "/?Action=ListQueues", "http://" + freeport.Address(ops) + "/metrics"} {
		status, body := getAs(t, url, "", crossSite)
		require.Equal(t, http.StatusForbidden, status, url)
		require.NotContains(t, body, "salaries")
		status, body = getAs(t, url, "other.example")
		require.Equal(t, http.StatusForbidden, status, url)
		require.Contains(t, body, "list it in QUEEN_ALLOWED_HOSTS")
		// For the pop, this also shows that the others have consumed nothing.
		status, _ = getAs(t, url, "queen.test", crossSite, "Origin=http://localhost:3000")
		require.Equal(t, http.StatusOK, status, url)
	}

	status, _ := getAs(t, b.URL+"/", "", crossSite, "Sec-Fetch-Mode=navigate")
	require.Equal(t, http.StatusOK, status, "another site may link to the dashboard")
	status, _ = getAs(t, b.URL+"/", "other.example")
	require.Equal(t, http.StatusForbidden, status)
}

func TestAListedOriginReadsTheResponses(t *testing.T) {
	t.Parallel()
	const origin = "http://localhost:3000"
	b := harness.StartOne(t, harness.TokenSecret, "QUEEN_ALLOWED_ORIGINS="+origin)
	c := harness.NewClient(b.URL) // OpenAPI describes no preflight requests
	for from, want := range map[string]string{origin: origin, "http://localhost:3001": ""} {
		preflight, err := c.Call(t.Context(), http.MethodOptions, "/api/v1/push", nil,
			"Origin", from, "Access-Control-Request-Method", "POST", "Access-Control-Request-Headers", "authorization")
		require.NoError(t, err)
		require.Equal(t, want, preflight.Header.Get("Access-Control-Allow-Origin"))
		require.Equal(t, want != "", preflight.Status == http.StatusNoContent && preflight.Header.Get("Access-Control-Allow-Headers") == "authorization")

		waited, err := c.WithToken(harness.DefaultTenant).Call(t.Context(), http.MethodGet, "/api/v1/pop/queue/q?wait=true&timeout=300", nil, "Origin", from)
		require.NoError(t, err)
		require.Equal(t, []any{http.StatusNoContent, want}, []any{waited.Status, waited.Header.Get("Access-Control-Allow-Origin")})
	}
}

// A proxy on the broker's machine may omit the header and add no sign of itself, as nginx does with an empty value.
func TestALoopbackRequestNeedsTheTenantHeader(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, harness.TenancyByHeader()...)
	c := harness.NewClient(b.URL)
	for _, path := range []string{"/auth/me", "/api/v1/resources/queues", "/api/v1/system/maintenance", "/metrics/prometheus"} {
		res := c.Get(t, path)
		require.Equal(t, http.StatusBadRequest, res.Status, path)
		require.Equal(t, "tenant_header_missing", res.Object(t)["code"], path)
		require.Contains(t, res.Object(t)["detail"], harness.DefaultTenant, path)
		require.Equal(t, http.StatusOK, c.WithTenantHeader(harness.DefaultTenant).Get(t, path).Status, path)
	}
	for _, path := range []string{"/health", "/"} {
		require.Equal(t, http.StatusOK, c.Get(t, path).Status, path)
	}
	status, _ := getAs(t, b.URL+"/health", "rebound.example")
	require.Equal(t, http.StatusForbidden, status, "a page whose name resolves to loopback can set the header itself")
}

func TestCheckNamesTheDefaultTenantWhereTheHeaderIsNeeded(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1, Env: harness.TenancyByHeader()})
	out, err := b.Run(t, nil, "check", b.URL)
	require.NoError(t, err, out)
}

func TestASecretAloneRequiresTokensAlsoForTheMetrics(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, harness.TokenSecret, "JWT_SKIP_PATHS=/health,/metrics/prometheus")
	for _, path := range []string{"/api/v1/resources/queues", "/metrics/prometheus", "/metrics"} {
		require.Equal(t, http.StatusUnauthorized, b.Get(t, path).Status, path)
		require.Equal(t, http.StatusOK, b.WithToken(harness.DefaultTenant).Get(t, path).Status, path)
	}
	require.Equal(t, http.StatusForbidden, b.WithQueues(harness.DefaultTenant, "orders").Get(t, "/metrics/prometheus").Status)
	require.Equal(t, http.StatusForbidden, b.WithToken("0b0e7a52-6f0c-4d0e-9a53-3c1d1f0a7e11").Get(t, "/api/v1/resources/queues").Status)
}

func TestAnUnsafeStartIsStoppedBeforeTheDatabaseChanges(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	db.AsSchemaOwner(t)
	for setting, want := range map[string]string{
		"QUEEN_BIND_ADDR=0.0.0.0": "to require tokens, or JWT_ENABLED=false",
		"JWT_ENABLE=true":         "resembles the security setting JWT_ENABLED",
		"QUEEN_MESH_PEERS=other":  "needs QUEEN_SYNC_SECRET",
		"PGSSLMODE=require":       "it offers no TLS, so switch TLS on there, or set sslmode=disable",
	} {
		for _, args := range [][]string{nil, {"preflight"}} {
			// The long wait shows that a server without TLS is not taken for an outage.
			ended := harness.RunBroker(t, db, []string{setting, "QUEEN_BOOT_DB_WAIT_MS=3600000"}, args...)
			require.Equal(t, 1, ended.Code, ended.Stderr)
			require.Contains(t, ended.Stderr, want)
		}
	}
	require.Zero(t, harness.RunBroker(t, db, nil, "preflight").Code)
	var installed bool
	db.Row(t, `SELECT to_regclass('queen.queues') IS NOT NULL`, nil, []any{&installed})
	require.False(t, installed)

	migrated := harness.RunBroker(t, db, []string{"QUEEN_BIND_ADDR=0.0.0.0"}, "migrate")
	require.Zero(t, migrated.Code, "a migration opens no port: %s", migrated.Stderr)
}
