package command

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/testing/configtest"
)

const testSecret = "0123456789abcdef0123456789abcdef"

func runToken(args string) (code int, stdout, stderr string) {
	var out, problems bytes.Buffer
	return Run(append([]string{"token"}, strings.Fields(args)...), &out, &problems), out.String(), problems.String()
}

func TestTokenIsAcceptedUnderTheSameSettings(t *testing.T) {
	const tenant = "0b0e7a52-6f0c-4d0e-9a53-3c1d1f0a7e11"
	configtest.Environment(t, []string{"JWT_"}, "JWT_ENABLED", "true", "JWT_SECRET", testSecret, "JWT_ALGORITHM", " hs512",
		"JWT_ISSUER", "us", "JWT_AUDIENCE", "queen", "JWT_ROLE_READ_ONLY", "viewer", "JWT_TENANT_CLAIM", "org", "JWT_QUEUES_CLAIM", "queues")
	var cfg auth.Config
	require.NoError(t, config.Load(&cfg))
	broker, err := auth.New(cfg, nil)
	require.NoError(t, err)

	code, token, problems := runToken("--role read-only --role Write_Only --subject billing --queue a,c --queue b.* --ttl 3650d --tenant " + tenant)
	require.Equal(t, exitOK, code, problems)
	caller, err := broker.Authenticate(t.Context(), http.Header{"Authorization": {token}})
	require.NoError(t, err)
	require.Equal(t, []any{"billing", entry.ReadOnly | entry.WriteOnly, tenant}, []any{caller.Subject, caller.Roles, caller.Tenant.String()})
	require.Equal(t, []string{"a", "c", "b.*"}, caller.Queues.Entries())
	require.WithinDuration(t, time.Now().Add(maxTokenDays*day), caller.Expires, time.Hour)
}

func TestTheQueuesOfATokenReplaceNoOtherClaim(t *testing.T) {
	for _, claim := range []string{"role", "exp", "sub"} {
		configtest.Environment(t, []string{"JWT_"}, "JWT_ENABLED", "true", "JWT_SECRET", testSecret, "JWT_QUEUES_CLAIM", claim)
		code, token, problems := runToken("--role read-only --queue admin")
		require.Equal(t, []any{exitFailed, ""}, []any{code, token})
		require.Contains(t, problems, "has another meaning")
	}
}

func TestTokenNamesWhatIsWrong(t *testing.T) {
	configtest.Environment(t, []string{"JWT_"}, "JWT_SECRET", testSecret)
	for args, want := range map[string]string{
		"":                         "--role is required",
		"--role boss":              "admin, read-write, read-only, write-only are allowed",
		"--role admin --ttl 0s":    "between 1s and 3650d",
		"--role admin --ttl 3651d": "between 1s and 3650d",
		"--role admin --tenant x":  "a UUID is required",
		"--role admin --queue a*b": "a prefix that ends in its only *",
		"--role admin extra":       "unknown arguments",
		"--role admin --tenant 0b0e7a52-6f0c-4d0e-9a53-3c1d1f0a7e11": "JWT_TENANT_CLAIM must name",
	} {
		code, token, problems := runToken(args)
		require.Equal(t, exitUsage, code, args)
		require.Empty(t, token, args)
		require.Contains(t, problems, want)
	}
	for secret, want := range map[string]string{"": "there is no key for them", "short": "at least 32 bytes"} {
		t.Setenv("JWT_SECRET", secret)
		code, _, problems := runToken("--role admin")
		require.Equal(t, exitFailed, code)
		require.Contains(t, problems, want)
	}
}

func TestTokenFitsTheSettingsOfAProvider(t *testing.T) {
	configtest.Environment(t, []string{"JWT_"}, "JWT_ENABLED", "true", "JWT_SECRET", testSecret, "JWT_CLIENT_ID", `["a","b"]`,
		"JWT_ROLES_CLAIM", "realm_access.roles", "JWT_ROLE_ADMIN", "staff", "JWT_ROLE_READ_ONLY", `["staff","viewer"]`,
		"JWT_TENANT_CLAIM", "org.id", "JWT_TENANT_FROM_NAME", "true", "JWT_DEFAULT_TENANT_NAME", "ops")
	var cfg auth.Config
	require.NoError(t, config.Load(&cfg))
	broker, err := auth.New(cfg, nil)
	require.NoError(t, err)
	for args, tenant := range map[string]string{"": "00000000-0000-0000-0000-000000000001", "--tenant org_x1": "c903a8e8-b837-5eba-844c-ef8e65861fc2"} {
		code, token, problems := runToken("--role read-only " + args)
		require.Equal(t, exitOK, code, problems)
		caller, err := broker.Authenticate(t.Context(), http.Header{"Authorization": {token}})
		require.NoError(t, err)
		require.Equal(t, []any{entry.ReadOnly, tenant}, []any{caller.Roles, caller.Tenant.String()})
	}
	code, _, _ := runToken("--role admin --tenant=")
	require.Equal(t, exitUsage, code, "an empty name must not select the default tenant")
}
