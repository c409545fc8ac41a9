package proxy_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const secret = "the secret that both cells share, of 32 bytes or more"

func withTokens(env ...string) []string {
	return append([]string{"JWT_ENABLED=true", "JWT_SECRET=" + secret}, env...)
}

// token signs an admin's claims together with members, exactly as they are spelled.
func token(members string) string {
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"HS256"}`)) + "." + encode([]byte(`{"role":"admin",`+members+`}`))
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}

func bearer(members string) []string { return []string{"Authorization", "Bearer " + token(members)} }

func TestRoutesByClaim(t *testing.T) {
	t.Parallel()
	c := startCells(t, withTokens("JWT_TENANT_CLAIM=tenant")...)
	h := harness.StartHAProxy(t, c)
	h.Route(t, "b", moved)
	claim, other := `"tenant":"`+moved+`"`, `"tenant":"`+stays+`"`

	c.requireStored(t, h.Client, "a", stays, bearer(other)...)
	for name, header := range map[string][]string{
		"plain":             bearer(claim),
		"upper case":        bearer(`"tenant":"` + strings.ToUpper(moved) + `"`),
		"escapes":           bearer(`"t\u0065nant":"\u0033` + moved[1:] + `"`),
		"white space":       bearer("\r\n\t\"tenant\" : \"" + moved + "\" "),
		"similar claims":    bearer(`"tenants":1,"ten":2,"Tenant":"x","act":{` + other + `},"list":[{` + other + `}],` + claim),
		"other claims":      bearer(`"name":"Zo\u00eb \u0022Z\" \u0000\u000a\ud800 ë\\","iss":"https:\/\/x","n":-1.5e3,"o":{},"l":[[],null],` + claim),
		"token near 32 KiB": bearer(`"groups":"` + strings.Repeat("g", 24000) + `",` + claim),
		"bEARER":            {"Authorization", "bEARER   " + token(claim)},
		"no scheme":         {"Authorization", token(claim)},
		"header repeats it": append(bearer(claim), tenantHeader, strings.ToUpper(moved)),
	} {
		t.Log(name)
		c.requireStored(t, h.Client, "b", moved, header...)
	}

	// The brokers' own responses come back for everything that they reject.
	for status, headers := range map[int][][]string{
		http.StatusUnauthorized: {nil, {tenantHeader, moved}, {"Authorization", "Bearer"}, {"Authorization", "a.%%.c"},
			{"Authorization", "Basic eDp5"}, {"Authorization", token(claim) + "x"}, bearer(`"tenant":"\u12`)},
		http.StatusBadRequest: {append(bearer(claim), tenantHeader, "")},
		http.StatusForbidden: {bearer(`"sub":"x"`), bearer(`"tenant":7`), bearer(`"tenant":["` + moved + `"]`),
			bearer(`"tenant":"{` + moved + `}"`), bearer(`"tenant":"` + strings.ReplaceAll(moved, "-", "") + `"`)},
	} {
		for _, header := range headers {
			require.Equal(t, status, push(t, h.Client, "rejected", header...).Status, "%q", header)
		}
	}

	c["b"].Terminate(t)
	require.Equal(t, http.StatusForbidden, push(t, h.Client, "rejected", append(bearer(other), tenantHeader, moved)...).Status,
		"the claim chooses the cell, not the header")
}

func TestRoutesByHeader(t *testing.T) {
	t.Parallel()
	c := startCells(t, withTokens(harness.TenancyByHeader()...)...)
	h := harness.StartHAProxy(t, c, "QUEEN_PROXY_TENANCY=header", "QUEEN_PROXY_DEFAULT_CELL=b")
	h.Route(t, "a", moved, harness.DefaultTenant)
	with := func(header ...string) []string { return append(bearer(`"sub":"x"`), header...) }

	c.requireStored(t, h.Client, "b", stays, with(tenantHeader, stays)...)
	c.requireStored(t, h.Client, "a", moved, with(tenantHeader, moved)...)
	c.requireStored(t, h.Client, "a", moved, with(tenantHeader, strings.ToUpper(moved))...)
	c.requireStored(t, h.Client, "a", moved, with(tenantHeader, "\u00a0"+moved+"\u2003")...)
	c.requireStored(t, h.Client, "a", harness.DefaultTenant, with(tenantHeader, harness.DefaultTenant)...)
	require.Equal(t, http.StatusBadRequest, push(t, h.Client, "rejected", with()...).Status, "a request without a tenant must not be the operator's")
	require.Equal(t, http.StatusBadRequest, push(t, h.Cell("a"), "rejected", with()...).Status, "nor at the address of a cell")
	c.requireStored(t, h.Cell("a"), "a", harness.DefaultTenant, with(tenantHeader, harness.DefaultTenant)...)
	for _, junk := range []string{"", "junk", moved + "," + stays, "urn:uuid:" + moved} {
		require.Equal(t, http.StatusBadRequest, push(t, h.Client, "rejected", with(tenantHeader, junk)...).Status, junk)
	}
}

func TestRoutesByNameInANestedClaim(t *testing.T) {
	t.Parallel()
	c := startCells(t, withTokens("JWT_TENANT_CLAIM=https://example.com/org.name", "JWT_TENANT_FROM_NAME=true", "JWT_DEFAULT_TENANT_NAME=our team")...)
	h := harness.StartHAProxy(t, c, "QUEEN_PROXY_TENANCY=name", `QUEEN_PROXY_CLAIM=https://example\.com/org.name`, "QUEEN_PROXY_DEFAULT_TENANT_NAME=our team")
	id := func(name string) string {
		return uuid.NewSHA1(uuid.MustParse(harness.DefaultTenant), []byte(name)).String()
	}
	named := func(value string) []string {
		return bearer(`"name":"x","pod":{"name":"y"},"https:\/\/example.com\/org":{"ids":["z"],"name":` + value + `,"roles":["r"]},"aud":["q"]`)
	}

	for value, tenant := range map[string]string{
		`"org_x1"`:                     "c903a8e8-b837-5eba-844c-ef8e65861fc2",
		`["in an array"]`:              id("in an array"),
		`" Müller, Inc. "`:             id(" Müller, Inc. "),
		`"\u00fc\u4e2d\ud83d\ude00\/"`: id("ü中😀/"),
		`"a\\u0041\\/\"\u0026\t"`:      id(`a\u0041\/"&` + "\t"),
		`"` + moved + `"`:              id(moved),
		`"our team"`:                   harness.DefaultTenant,
	} {
		t.Log(value)
		c.requireStored(t, h.Client, "a", tenant, named(value)...)
		h.Route(t, "b", tenant)
		c.requireStored(t, h.Client, "b", tenant, named(value)...)
	}
	c.requireStored(t, h.Client, "a", id("ORG_X1"), named(`"ORG_X1"`)...)
	for _, junk := range []string{`""`, `[]`, `["x","y"]`, `7`, `null`, `{}`} {
		require.Equal(t, http.StatusForbidden, push(t, h.Client, "rejected", named(junk)...).Status, junk)
	}

	h = harness.StartHAProxy(t, c, "QUEEN_PROXY_TENANCY=name", `QUEEN_PROXY_CLAIM=https://example\.com/org.name`)
	h.Route(t, "b", id("no default name"))
	c.requireStored(t, h.Client, "b", id("no default name"), named(`"no default name"`)...)
}
