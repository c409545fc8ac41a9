package auth

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

func TestWhichClaimsGrantARole(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		claim   string
		values  Values
		payload string
		granted bool
	}{
		{"a.b", "x", `{"a":{"b":["x"]}}`, true},
		{"a.b", "x", `{"a.b":"x","a":{"b":"y"}}`, true},
		{"a.b", "x", `{"a.b":"y","a":{"b":"x"}}`, false},
		{"a.b", "x", `{"a.b":null,"a":{"b":"x"}}`, false},
		{"a.b", "x", `{"a":"x","b":"x"}`, false},
		{"a.b", "x", `{"a":[{"b":"x"}]}`, false},
		{"a.b", "x", `{"a":{"b":"x","b":"x"}}`, false},
		{"a.b.c", "x", `{"a.b":{},"a":{"b":{"c":"x"}}}`, true},
		{"access.queen.example.com.roles", "x", `{"access":{"queen.example.com":{"roles":["x"]}}}`, true},
		{"https://example.com/app.roles", "x", `{"https://example.com/app":{"roles":["x"]}}`, true},
		{"", "x", `{"":"x"}`, false},

		{"scope", "x", `{"scope":"openid  x y"}`, true},
		{"a.scp", "x", `{"a":{"scp":"y x"}}`, true},
		{"scp", "x", `{"scp":["y","x"]}`, true},
		{"scope", "x y", `{"scope":"x y"}`, true},
		{"scope", "x", `{"scope":"xx y:x"}`, false},
		{"role", "admin", `{"role":"shop admin"}`, false},
		{"roles", "admin", `{"roles":["shop admin"]}`, false},

		{"role", `["x", "y,z"]`, `{"role":"x"}`, true},
		{"role", `["x", "y,z"]`, `{"role":"y,z"}`, true},
		{"role", `["x", "y,z"]`, `{"role":"y"}`, false},
		{"role", "CN=Queen Admins,DC=shop", `{"role":"CN=Queen Admins,DC=shop"}`, true},
		{"role", "CN=Queen Admins,DC=shop", `{"role":["CN=Queen","CN=Queen Admins","DC=shop"]}`, false},
		{"role", "[Queen] Admins", `{"role":"[Queen] Admins"}`, true},
		{"role", "null", `{"role":"null"}`, true},
		{"role", "[]", `{"role":["[]","admin",""]}`, false},
		{"role", `[""]`, `{"role":""}`, false},
		{"role", "", `{"role":""}`, false},
	} {
		for _, names := range [][2]string{{tc.claim, ""}, {"", tc.claim}} {
			cfg := testConfig()
			cfg.RolesClaim, cfg.RolesArrayClaim, cfg.RoleAdmin = names[0], names[1], tc.values
			require.Equal(t, tc.granted, must(present(t, build(t, cfg), signed(tc.payload))).Roles == entry.Admin, "%+v", tc)
		}
	}
}

func TestRoleThatResemblesAListIsWarnedAbout(t *testing.T) {
	t.Parallel()
	for values, warned := range map[Values]bool{"a": false, `["a,b", "c"]`: false, "a,b": true, "a b": true, "[a]": true} {
		log, lines := logtest.NewRecorder()
		cfg := testConfig()
		cfg.RoleReadOnly = values
		require.NoError(t, must(New(cfg, log)).Start(t.Context()))
		require.Equal(t, warned, lines.String() != "", values)
	}
}

func TestWhichClaimsLimitATokenToSomeQueues(t *testing.T) {
	t.Parallel()
	cfg := testConfig()
	require.Equal(t, []string{"a"}, must(present(t, build(t, cfg), signed(`{"queues":["a"]}`))).Queues.Entries(), "without the setting")
	require.Nil(t, must(present(t, build(t, cfg), signed(`{}`))).Queues)
	cfg.QueuesClaim = "app.queues"
	for _, claims := range []string{`{}`, `{"queues":["a"]}`} {
		_, err := present(t, build(t, cfg), signed(claims))
		require.ErrorContains(t, err, textBadClaims, "a claim that is named is required")
	}
	all := must(cfg.Sign(Grant{Roles: entry.Admin, Lifetime: time.Hour}, time.Now()))
	require.Nil(t, must(present(t, build(t, cfg), all)).Queues, "the broker's own tokens have it")
	a, most := build(t, cfg), strings.Repeat(`"a",`, entry.MaxListedQueues-1)+`"a"`
	for claims, want := range map[string][]string{
		`{"app":{"queues":"*"}}`: nil, `{"app":{"queues":["a","*"]}}`: nil, `{"app":{"queues":[]}}`: {}, `{"app.queues":"a b"}`: {"a b"},
		`{"app":{"queues":["a","b*"]}}`: {"a", "b*"}, `{"app":{"queues":[` + most + `]}}`: slices.Repeat([]string{"a"}, entry.MaxListedQueues),
	} {
		require.Equal(t, want, must(present(t, a, signed(claims))).Queues.Entries(), claims)
	}
	for _, list := range []string{`null`, `""`, `7`, `{}`, `["a",7]`, `["*","a*b"]`, `["a\n"]`, `["` + strings.Repeat("a", 256) + `"]`, `["a",` + most + `]`} {
		_, err := present(t, a, signed(`{"app":{"queues":`+list+`}}`))
		require.ErrorContains(t, err, textBadClaims, list)
	}
}

func TestATenantThatTheBrokerWouldIgnoreIsRejected(t *testing.T) {
	t.Parallel()
	a := build(t, testConfig())
	for _, tenant := range []string{`"0b0e7a52-6f0c-4d0e-9a53-3c1d1f0a7e11"`, `"acme"`, `""`, `null`, `7`} {
		_, err := present(t, a, signed(`{"tenant":`+tenant+`}`))
		require.EqualError(t, err, entry.ForbiddenText, tenant)
	}
	_, err := present(t, a, signed(`{"tenant":"00000000-0000-0000-0000-000000000001"}`))
	require.NoError(t, err)
}

func TestAPublicKeyAcceptsNoAudienceThatTheBrokerDoesNotKnow(t *testing.T) {
	t.Parallel()
	key, cfg := newEd25519(), testConfig()
	cfg.Algorithm, cfg.Secret, cfg.PublicKey = "auto", "", publicPEM(key)
	token := signWith(jose.EdDSA, key, "", `{"aud":"wiki","role":"admin"}`)
	_, err := present(t, build(t, cfg), token)
	require.EqualError(t, err, "Invalid token audience")
	cfg.Audience = "wiki"
	_, err = present(t, build(t, cfg), token)
	require.NoError(t, err)
}

// The UUIDs are those of Python's uuid.uuid5. If they changed, tenants would lose their data.
func TestTenantFromAName(t *testing.T) {
	t.Parallel()
	const defaultTenant = "00000000-0000-0000-0000-000000000001"
	cfg := testConfig()
	cfg.TenantClaim, cfg.TenantFromName, cfg.DefaultTenantName = "org.id", true, "ops"
	a := build(t, cfg)
	for name, want := range map[string]string{
		`"org_x1"`:                "c903a8e8-b837-5eba-844c-ef8e65861fc2",
		`["org_x1"]`:              "c903a8e8-b837-5eba-844c-ef8e65861fc2",
		`"org_X1"`:                "e5cca8e4-c329-5ddf-a13a-dc42ac08a499",
		`"` + defaultTenant + `"`: "7801e9b1-99c4-5a95-a56d-fc7038764163",
		`"ops"`:                   defaultTenant,
	} {
		require.Equal(t, want, must(present(t, a, signed(`{"org":{"id":`+name+`}}`))).Tenant.String(), name)
	}
	cfg.DefaultTenantName = ""
	for _, name := range []string{`""`, `" "`, `null`, `7`, `{}`, `[]`, `["a","b"]`} {
		_, err := present(t, build(t, cfg), signed(`{"org":{"id":`+name+`}}`))
		require.EqualError(t, err, "Insufficient permissions", name)
	}
	_, err := cfg.Sign(Grant{Roles: entry.Admin}, time.Now())
	require.ErrorContains(t, err, "JWT_DEFAULT_TENANT_NAME")
}
